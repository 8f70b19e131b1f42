package transport

import "google.golang.org/grpc/mem"

// BufferPool returns the pool of frame buffers, shared by all nodes of a process. The
// server of the peer port must use it, like the transport's connections.
//
// gRPC's default pool has no size between 32 KiB and 1 MiB, so a frame of 40 KiB pays for
// clearing 1 MiB. This one has every power of two from 1 KiB to 8 MiB.
func BufferPool() mem.BufferPool { return bufferPool }

var bufferPool, _ = mem.NewBinaryTieredBufferPool(10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23) // fails above 63
