package transport

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
)

// ConfigureGRPC changes the defaults of gRPC for the whole process: it makes [BufferPool] the default buffer pool, and
// registers compressors for gzip and zstd. Importing raftlab's packages does neither.
//
// raftlab's programs call it first in main. It is not safe to call while anything else uses gRPC. Without it, nodes
// encode messages of 32 KiB to 1 MiB for clients more slowly, and accept only the compression that they use themselves
// from their peers.
func ConfigureGRPC() {
	experimental.SetDefaultBufferPool(bufferPool) // the stock codec can use no other
	for _, c := range compressors {
		encoding.RegisterCompressor(c)
	}
}
