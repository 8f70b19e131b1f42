package node

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	labv1 "raftlab/proto/raftlab/lab/v1"
	"raftlab/transport"
)

// Faults returns the faults that the settings define for all links.
func (c Config) Faults() transport.Faults {
	return transport.Faults{
		Delay: c.LinkDelay, Jitter: c.LinkJitter, Bandwidth: int64(c.LinkBandwidth),
		Drop: float64(c.LinkDrop), Seed: c.LinkSeed,
	}
}

// SetFaults changes the faults of the links from this node to some peers. Without peers, it
// changes them for all current and future peers.
func (n *Node) SetFaults(peers []uint64, f transport.Faults) error {
	if err := n.transport.SetFaults(peers, f); err != nil {
		return err
	}
	n.log.Info("faults set", "peers", peers, "faults", f)
	return nil
}

// SetFaults implements Lab.
func (s labService) SetFaults(_ context.Context, req *labv1.SetFaultsRequest) (*labv1.SetFaultsResponse, error) {
	if err := s.n.SetFaults(req.GetPeerIds(), faultsFromProto(req.GetFaults())); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return &labv1.SetFaultsResponse{}, nil
}

// FaultsToProto converts faults to a message of the Lab service.
func FaultsToProto(f transport.Faults) *labv1.Faults {
	return &labv1.Faults{
		DelayNanos: int64(f.Delay), JitterNanos: int64(f.Jitter), BandwidthBytesPerSecond: f.Bandwidth,
		Drop: f.Drop, Partition: f.Partition, Seed: f.Seed,
	}
}

// faultsFromProto converts a message of the Lab service to faults, which may be invalid.
func faultsFromProto(m *labv1.Faults) transport.Faults {
	return transport.Faults{
		Delay: time.Duration(m.GetDelayNanos()), Jitter: time.Duration(m.GetJitterNanos()), Bandwidth: m.GetBandwidthBytesPerSecond(),
		Drop: m.GetDrop(), Partition: m.GetPartition(), Seed: m.GetSeed(),
	}
}
