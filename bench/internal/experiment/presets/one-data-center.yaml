# Nodes and clients in one data center, with a round trip of 0.1 ms
#
# A delay is half of the round trip that ping shows for your hosts, and iperf3 shows the bandwidth.
nic-bandwidth: 10Gbit/s
link-delay: 50us
client-delay: 50us
