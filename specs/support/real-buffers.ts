// In every spec, the simulated adapters give Buffers wherever the real ones do.
import { simulatedBytes } from '../../messaging/bytes.ts';

simulatedBytes.areBuffers = true;
