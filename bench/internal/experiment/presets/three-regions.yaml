# Three regions with round trips of 30 and 80 ms, and clients near node 1
#
# A delay is half of the round trip that ping shows for your hosts, and iperf3 shows the bandwidth.
# This file describes three nodes. Node 1 is the first leader, and node 3 is far from both others.
nic-bandwidth: 10Gbit/s
link-bandwidth: 1Gbit/s
link-delay: 15ms
link-delay@3: 40ms
client-delay: 500us
client-delay@2: 15ms
client-delay@3: 40ms
