package transport

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"

	"raftlab/internal/bufpool"
)

// ConfigureGRPC changes gRPC's process-wide defaults: it makes [BufferPool] the default buffer pool
// and registers compressors for gzip and zstd. Importing raftlab's packages does neither.
//
// Call it at the start of main, as raftlab's programs do. It is not safe to call while anything
// else uses gRPC. Without it, a node is slower to encode responses of 32 KiB to 1 MiB for its
// clients, and the only compression that it accepts from its peers is the one it uses itself.
func ConfigureGRPC() {
	experimental.SetDefaultBufferPool(bufferPool) // the stock codec cannot be given another pool
	for _, c := range compressors {
		encoding.RegisterCompressor(c)
	}
}

// BufferPool returns the pool of frame buffers, which all transports in a process share. The peer
// port's server should use it, as the transport's outgoing connections do.
//
// gRPC's default pool zeroes each buffer and has no size class between 32 KiB and 1 MiB, so a 40
// KiB frame pays for zeroing 1 MiB. This pool has four classes for every power of two from 1 KiB to
// 8 MiB, and doesn't zero its buffers: whoever gets one must expose only the bytes that it wrote.
func BufferPool() mem.BufferPool { return bufferPool }

var bufferPool mem.BufferPool = bufpool.Shared
