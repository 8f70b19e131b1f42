package plot

// The tests are in an external package, because their fixtures import this one.
var (
	HistogramChart   = histogramChart
	LatencyOverTime  = latencyOverTime
	LeadingCharts    = leadingCharts
	LineChart        = lineChart
	MaxBins          = maxBins
	PercentileChart  = percentileChart
	StageCharts      = stageCharts
	StageStyle       = stageStyle
	StepsPerNine     = stepsPerNine
	TimeSeriesCharts = timeSeriesCharts
	TimelineCharts   = timelineCharts
)
