// Package plot builds the charts of a report. It chooses their data and words their titles and captions, and
// package chart draws them.
//
//	latency.go      latency by percentile
//	histogram.go    the latency histogram
//	stages.go       where the time of a request goes
//	saturation.go   latency against throughput, as the load rises
//	curve.go        a metric against an ordered setting, such as the chunk size
//	sweep.go        a metric against the load
//	timeline.go     throughput and latency around the events
//	timeseries.go   throughput and latency over time, for each trial
//	spikes.go       latency over time, beside what the nodes were doing
//	lag.go          how far the followers were behind
//	sequences.go    the messages of the deciding pair
//	images.go       the charts that Markdown embeds, and the bars of a comparison
//
// A function returns nil if its chart would say no more than a table. A chart has at most [chart.MaxSeries] lines,
// and selection.go chooses the variants if there are more. [Figures] turns charts into a block of a document.
package plot
