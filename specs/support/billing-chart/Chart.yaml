apiVersion: v2
name: billing
description: PostgreSQL with a generated password, for bad-week.spec.ts. It uses this computer's programs.
version: 1.0.0
