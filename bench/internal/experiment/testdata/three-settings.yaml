# A ranking that is small enough to count its variants, with as few repetitions as short slices need.
name: three-settings
each:
  peer-transport: unary
  batching: none
  inflight-messages: 1
measure: {warmup: 150ms, duration: 1250ms, repetitions: 2}
