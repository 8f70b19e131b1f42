# Nodes and clients in three zones of a region, with a round trip of 1 ms
#
# A delay is half of the round trip that ping shows for your hosts, and iperf3 shows the bandwidth.
nic-bandwidth: 10Gbit/s
link-delay: 500us
client-delay: 500us
