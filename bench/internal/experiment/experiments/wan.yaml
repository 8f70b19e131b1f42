# TCP would resend a lost packet, so the link drops Raft messages. The leader notices a lost
# append at the next heartbeat, at most 100 ms later. Jitter also raises the average delay: bytes
# stay in order, as with TCP, and wait for a late one.
name: wan
question: What do delay, jitter and loss between nodes cost?
fixed: {topology: processes, nodes: 3, op: put, clients: 64, value-size: 256, keys: 1000, batching: greedy, link-seed: 1}
vary:
  inflight-messages: [1, 256]
include:
  - {link-delay: 0s, link-jitter: 0s, link-drop: 0}
  - {link-delay: 5ms, link-jitter: 0s, link-drop: 0}
  - {link-delay: 5ms, link-jitter: 4ms, link-drop: 0}
  - {link-delay: 5ms, link-jitter: 0s, link-drop: 0.01}
  - {link-delay: 25ms, link-jitter: 0s, link-drop: 0}
baseline: {inflight-messages: 256}
group-by: [link-delay, link-jitter, link-drop]
ceiling: none
measure: {warmup: 300ms, duration: 1s, repetitions: 4, profile-duration: 0s}
