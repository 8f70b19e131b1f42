# A fault must outlast the timeouts of the store, so there is a file for each length of the fault.
#
# No key is written twice during a trial, so each key that lacks its value is one lost write. There
# are enough clients to read all of those keys back over the slow link. The number of keys is left at its
# default, because setting it would preload them in every trial.
#
# etcd stands for a store that detects every failure by its election timeout, with the default of 1
# s. raftkv has the same timeout, and also stands for a store that reacts to reset connections. With
# failure-detector=timeout, it loses that advantage.
name: failover-5s
question: How much downtime does a leader failure cause, and are acknowledged writes lost?
subject: events
fixed:
  link-delay: 25ms
  link-bandwidth: 50MB/s
  key-distribution: sequential
  clients: 128
  rate: 50
  arrivals: even
  attempt-timeout: 250ms
vary:
  target: [raftkv, etcd]
  events: [kill leader at 1s, pause leader at 1s for 5s, partition leader at 1s for 5s]
metric: downtime-ns
measure: {warmup: 1s, duration: 8s, repetitions: 4, interval: 100ms, profile-duration: 0s}
