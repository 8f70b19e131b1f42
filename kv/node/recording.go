package node

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/recorder"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// MaxRecordedEvents is the largest budget that [Node.StartRecording] accepts.
const MaxRecordedEvents = recorder.MaxEvents

// StartRecording makes the node record its messages to and from its peers, its writes to the WAL and its
// roles, without keys or values. The recording begins at the given time, or now if that has passed, and
// ends after maxEvents events. It replaces any earlier one.
//
// StartRecording fails unless maxEvents is between 1 and [MaxRecordedEvents].
func (n *Node) StartRecording(at time.Time, maxEvents int) error {
	return n.recorder.Start(at, maxEvents)
}

// StopRecording ends the recording, returns it and releases its memory. The result is empty if no recording
// has begun. It also works after the node has stopped.
func (n *Node) StopRecording() *labv1.Recording { return n.recorder.Stop() }

// StartRecording implements labv1.LabServer.
func (s labService) StartRecording(
	_ context.Context, req *labv1.StartRecordingRequest,
) (*labv1.StartRecordingResponse, error) {
	if err := s.n.StartRecording(time.Unix(0, req.GetStartUnixNanos()), int(req.GetMaxEvents())); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return &labv1.StartRecordingResponse{}, nil
}

// StopRecording implements labv1.LabServer.
func (s labService) StopRecording(context.Context, *labv1.StopRecordingRequest) (*labv1.StopRecordingResponse, error) {
	return &labv1.StopRecordingResponse{Recording: s.n.StopRecording()}, nil
}

func (n *Node) setUpRecorder(opts Options, raftLog *storage.Memory) {
	chunkSize := n.cfg.commandChunkSize()
	cfg := recorder.Config{
		Now:           opts.RecordingClock,
		DescribeEntry: func(data []byte) recorder.Entries { return describeEntry(data, chunkSize) },
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	n.recorder = recorder.New(cfg)
	hardState, _, _ := raftLog.InitialState() // never fails
	n.recordRole(raft.StateFollower, hardState.GetTerm())
}

func describeEntry(data []byte, chunkSize int) recorder.Entries {
	writes, chunk := kv.InspectEntry(data)
	entry := recorder.Entries{Writes: uint32(writes)}
	if chunk.Size > 0 {
		number, total := replica.ChunkPosition(chunk, chunkSize)
		entry.PacedCount, entry.PacedChunk, entry.PacedChunks = 1, uint32(number), uint32(total)
	}
	return entry
}

var recordedRoles = map[raft.StateType]string{
	raft.StateFollower:     "follower",
	raft.StatePreCandidate: "pre-candidate",
	raft.StateCandidate:    "candidate",
	raft.StateLeader:       "leader",
}

func (n *Node) recordRole(role raft.StateType, term uint64) {
	n.recorder.SetRole(recordedRoles[role], term)
}

// Write implements replica.WAL, and tells the recorder of each write.
func (w walAdapter) Write(appends []*raftpb.Message) error {
	if !w.recorder.IsOn() {
		return w.Disk.Write(appends)
	}
	var entries recorder.Entries
	bytes := 0
	for _, m := range appends {
		entries.Add(w.recorder.Summarize(m.GetEntries()...))
		for _, e := range m.GetEntries() {
			bytes += len(e.GetData())
		}
	}

	fsyncs := w.FsyncCount()
	w.recorder.BeginWALWrite(entries, bytes)
	if err := w.Disk.Write(appends); err != nil {
		return err
	}
	w.recorder.EndWALWrite(w.FsyncCount() > fsyncs)
	return nil
}
