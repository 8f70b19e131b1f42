package node

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/recorder"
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

func (n *Node) setUpRecorder(opts Options) {
	cfg := recorder.Config{Now: opts.RecordingClock}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	n.recorder = recorder.New(cfg)
}
