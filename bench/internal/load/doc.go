// Package load sends operations to a [Target] and measures how long they take. Each client
// opens a [Sender] and sends one operation at a time.
//
// # Load
//
// Each client has its own stream of operations (workload.go). It depends only on the seed and
// the client's number, so that all targets get the same operations. Values are random and never
// repeat.
//
// In a closed loop, a client sends its next operation when the last one was answered. In an open
// loop, operations are due by a schedule, whatever the target does (pacer.go). generator.go runs
// the clients through warm-up, window and drain.
//
// # Latencies
//
// Response time counts from the intended start, service time from the actual one. If a target
// stalls in an open loop, operations stay due and their response times include the wait, which
// avoids coordinated omission. In a closed loop, response and service time are equal.
//
// Lag is the difference for operations with a free client: the generator's own fault.
//
// # Counting
//
// A closed loop counts operations that end in the window. As many are under way at its start as
// at its end, so the rate is unbiased. An open loop counts operations that are due in the
// window, with its backlog: these waited longest. Both wait up to Config.DrainTimeout for operations
// under way, but an open loop only up to Config.BacklogTimeout if it is behind its schedule. The rest is
// Unfinished. With Config.RecoveryTimeout, both limits count from the moment the target serves again.
//
// Only acknowledged operations enter histograms (recorder.go), which merge without loss. The counts of an
// .hlog, of the intervals and of Recording.Operations agree. Errors are counted by gRPC code.
// A permanent error (see [IsPermanent]) ends the load instead.
package load
