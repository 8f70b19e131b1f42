// Package load is raftbench's load generator: it sends operations to a [Target] and records their
// throughput and latency.
//
// [Run] measures a target in one uninterrupted window. A [Pool] measures it in short time
// slices, so that several targets can be interleaved on one machine. [WriteKeys] and [ReadBack] do
// the unmeasured work before and after a measurement. All of them take the workload as a [Config]. A
// [Plan] adds how it is measured, and a [Bulk] how the unmeasured work is paced.
//
// Every latency is measured in client.go, where a client waits until an operation is due, sends it,
// and accounts for it (accounting.go). An execution (execution.go) runs all clients through one window.
//
// # Workload
//
// Each client opens a [Sender] and keeps one operation in flight. Its sequence of operations
// depends only on the seed and on the client's number, so every target receives the same
// operations; but see "Value sizes". Values are random and never repeat.
//
// Besides puts and gets, a load may have scans, inserts and read-modify-writes. An insert is a put
// of the next unused key. No other operation uses that key before it and all earlier inserts have
// been acknowledged, so with inserts the keys also depend on the target's responses. A
// read-modify-write reaches the target as a get and a put, and is recorded as one operation.
//
// In a closed loop, a client sends its next operation as soon as the previous one completes. In an
// open loop, operations are due on a fixed schedule, regardless of how fast the target responds.
// Both go through three phases: the warm-up, the measurement window, and the drain, in which the
// operations that are still in flight may complete.
//
// Each type of operation has a schedule of its own. With Config.MaxClients, it also has its own clients,
// so that it never waits for those of another type. It adds one whenever all are busy, as vegeta does
// with its workers, and stops early if its operations already queue in the target for a second.
//
// # Value sizes
//
// Config.ValueSizes and Config.Large together give each size a share of the operations. The size belongs
// to the key, so that the size of the data set is bounded and a get has a [Class] before it is sent. With
// a share of 1%, every hundredth key has that size, starting with one of the first. An operation draws its
// size first and then a key of that size, so the shares hold for any number and any distribution of keys. A
// load that reads needs a key for each size. If the size is a range, each put draws a new length from it.
//
// A window has few operations of a rare size, so independent draws would make it offer far more or far fewer
// bytes than its rate says. The operations of each type are therefore divided into blocks, each of which has
// exactly its share at random places. The blocks grow as the load goes on, which keeps the bursts of a long
// run. In an open loop, every target receives the same sizes at the same times. In a closed loop, they
// have the same places in the order in which the clients send.
//
// # Latency
//
// Response time is measured from the moment an operation was due, and service time from the moment
// it was sent. If the target stalls in an open loop, operations keep coming due and their response
// times include the wait for a free client, which avoids coordinated omission. In a closed loop,
// response time and service time are equal.
//
// Lag is the part of that wait during which a client was free to send the operation. It is caused
// by the load generator, not by the target.
//
// # Overload
//
// An open loop is overloaded if, for some [Class], each operation tends to wait longer than the one before,
// until the end of the window. After a stall the waits shrink instead, and a slower link adds the same to all.
// The queue may be in front of the clients or in the target. It must have existed for a quarter of the window,
// and its delay must have grown by 2% of the window, clamped to between 100 ms and 1 s. A burst of arrivals
// can do that too, so the target must also have taken that much longer for these operations than their rate
// allows. If it has served too few to show a trend, it is enough that most of the window's were left unsent.
//
// Otherwise the rate is sustained if the target has achieved it, within 5%: the delay has grown by no more than
// that share of the window, and in some part of the window, the target has served every class at its full rate.
// If not, or if operations were left unsent or unanswered, the window is inconclusive.
//
// # Think time
//
// With Config.ThinkTime, a client of a closed loop pauses before each operation. The pauses are
// exponentially distributed, depend only on the seed and the client's number, and end with the window.
// The first keeps the clients from starting in a burst. No recorded latency includes a pause, but the
// mean latency of "Slow operations" does, so that a window holds several operations of each client.
//
// # Backoff
//
// After an error, a client of a closed loop waits for up to 100 ms.
//
// # Slow operations
//
// Within Plan.WarmupRange, the warm-up of a closed loop continues until it has lasted 3 times the mean
// latency of its slowest [Class]. Within Plan.DurationRange, the window lasts at least 10 times that
// latency. Neither interrupts the load.
//
// # Steady state
//
// A new connection carries little until TCP and gRPC have widened their windows, and the operations
// that queue meanwhile take time to drain. Within Plan.WarmupRange, the warm-up of both kinds of
// loop therefore lasts at least 3 times the lowest latency of each type of operation. If there has
// been a standing queue, it lasts 12 times that, and until the throughput has stopped rising and
// the highest latency has stopped falling. Overload does neither, so it prolongs the warm-up no
// further. Measurement.Shortfall says if the target was still speeding up at the end of the range.
//
// # Counted lengths
//
// With Plan.Counting, each of the two ends on what it has counted. It ends before its planned length if it
// has plenty of operations, and continues beyond that while it lacks those latencies, operations of the
// rarest kind, or a [RareEvent] that matters. A budget of work bounds both, and Measurement.Shortfall says what
// was missing if it ran out. A steady throughput alone ends neither: a target can be steady at twice its true
// speed until its first rare event. If that is cheap, a window also covers the period of a rare event that is too
// brief to change the throughput, but decides a percentile.
//
// # Staggered starts
//
// In [Run], each client of a closed loop without a think time pauses once after its first response, for a
// random time of up to twice that latency. A warm-up that cannot be extended shortens these pauses.
//
// # Accounting
//
// A closed loop counts the operations that complete in the window. An open loop counts those that are due
// in it. That includes its backlog, because those operations have waited the longest.
//
// After the window, both wait up to Plan.DrainTimeout for operations in flight, and in [Run] each response
// restarts that timeout. The operations that remain are reported as Measurement.Unfinished. An open loop
// skips what it has not sent of the warm-up when the window begins, and of the window at Plan.BacklogTimeout.
// The latter is the Measurement.Backlog. If Plan.RecoveryTimeout is set, both timeouts start when the target
// serves again.
//
// Only acknowledged operations enter the latency histograms, which merge without loss. The counts
// in the .hlog file, in the intervals and in Measurement.Operations therefore agree. Errors are
// counted by gRPC status code, except that a permanent error (see [IsPermanent]) stops the load.
//
// # Throughput
//
// The throughput of both kinds of loop is the work that the target has done during the window, divided
// by its length. If operations complete in batches, the number of responses depends on where the edges of
// the window fall, by up to one operation per client. An operation that is in flight at an edge is therefore
// prorated, by the share of its service time that lies in the window. Bytes and each class are prorated on
// their own. Prorating assumes that transfers take turns. Large gets share an interface instead, and their
// throughput can be up to 1% too high. An open loop in which every operation succeeds gets no credit beyond
// what was due in its window.
//
// If an operation outlasts the window, its share says little, because it includes its wait in a queue. Only the
// other responses of its class show how fast that queue moves, so the throughput is unknown unless the window
// has at least two of them. It is also unknown if the target has limited it, and the mean size of the window's
// values differs by more than a quarter from that of the load.
package load
