package simcpu

const (
	StandardTime  = standardTime
	RecentTimings = recentTimings
)
