# a key-value store on hashicorp/raft 1.7.3 itself, with the library's defaults
#
# "show hashicorp --fields" lists its options. Add lines such as "BatchApplyCh: true" to a copy of this
# file to describe your own service. The log takes one fsync for a write, as raft-wal does.

target: hashicorp
topology: simulated
storage: wal
