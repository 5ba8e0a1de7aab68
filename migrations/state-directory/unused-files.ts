// The files that only 0.10.0 wrote, about its backups. Nothing reads them, and `troupe down` erases them with the rest.
export const UNUSED_FILES = 'backup-writer.json made-backups.json made-uploads.json last-backup.json';
