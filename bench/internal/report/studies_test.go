package report_test

import (
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/study/all"
)

func init() {
	report.Analyze = all.Analyze
	report.Load = all.Load
}
