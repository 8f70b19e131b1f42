package raftbench

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"google.golang.org/grpc"
)

// The rest of this file is the example in docs/tuning.md.

const (
	maxMessageSize = 4 << 20               // the lowest receive limit of any node
	maxAppendSize  = maxMessageSize / 2    // Raft does not count the framing of entries
	maxCommandSize = maxMessageSize - 1024 // leaves room for the headers of an append
)

func newPeerServer() *grpc.Server {
	return grpc.NewServer(grpc.MaxRecvMsgSize(maxMessageSize))
}

func newRaftNode(config raft.Config) (*raft.RawNode, error) {
	config.MaxSizePerMsg = maxAppendSize
	config.MaxCommittedSizePerReady = 64 << 20 // it would default to MaxSizePerMsg
	return raft.NewRawNode(&config)
}

// Raft sends an entry above MaxSizePerMsg on its own, so it must fit into a message.
func propose(node *raft.RawNode, command []byte) error {
	if len(command) > maxCommandSize {
		return fmt.Errorf("command of %d bytes exceeds the limit of %d", len(command), maxCommandSize)
	}
	return node.Propose(command)
}
