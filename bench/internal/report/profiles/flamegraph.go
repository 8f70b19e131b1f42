package profiles

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/cpuprofile"
	"raftlab/internal/humanize"
)

// These limits bound the size of a page. A frame typically takes 250 bytes.
const (
	maxFlameGraphs     = 2
	maxFrames          = 1000
	maxFlameDepth      = 48
	maxFunctionNameLen = 160
	// maxProfileSize limits a decompressed profile.
	maxProfileSize = 16 << 20
)

// flameGraphs returns the flame graphs of the first leaders, all but one of them on demand.
func flameGraphs(r *report.Report) []doc.Block {
	leaders := r.Summary.Profiles.Leaders
	var blocks []doc.Block
	for _, leader := range leaders[:min(len(leaders), maxFlameGraphs)] {
		if profilePath(r.Dir, leader.Dir, results.CPUProfileFile) == "" {
			continue
		}
		switch graph, err := flameGraph(r, &leader); {
		case err != nil:
			text := fmt.Sprintf("There is no flame graph of %s: %v.", profileName(r, leader.Variant), err)
			blocks = append(blocks, doc.Paragraph{Text: text, Tone: doc.Soft})
		case len(blocks) == 0:
			blocks = append(blocks, doc.Charts{graph})
		default:
			blocks = append(blocks, doc.Fold{Title: graph.Title, Blocks: []doc.Block{doc.Charts{graph}}})
		}
	}
	return blocks
}

func flameGraph(r *report.Report, leader *answer.LeaderProfile) (*chart.FlameGraph, error) {
	profile, err := readProfile(r.Dir, filepath.Join(leader.Dir, results.CPUProfileFile))
	if err != nil {
		return nil, err
	}
	root := profile.CallTree(maxFrames, maxFlameDepth)
	if root.Samples != leader.Samples {
		return nil, errors.New("the profile is not the one that the run recorded")
	}
	subject := "the leader"
	if leader.Shared {
		subject = "the whole process"
	}
	graph := &chart.FlameGraph{
		Title: "Flame graph of " + subject,
		Takeaway: fmt.Sprintf("%s samples in %s.",
			humanize.Integer(uint64(root.Samples)), humanize.Seconds(math.Round(leader.DurationS))),
		Root: newFrame(root),
	}
	if len(r.Run.MeasuredVariants()) > 1 {
		graph.Title = phrase.Join(" with ", graph.Title, profileName(r, leader.Variant))
	}
	graph.Root.Label = "all"
	graph.Root.Details = subject
	graph.Legend = flameLegend(root, leader)
	return graph, nil
}

// flameLegend has a key for each layer in a tree. Those that have enough samples come first, with
// their share.
func flameLegend(root *cpuprofile.Call, leader *answer.LeaderProfile) []chart.Key {
	var legend []chart.Key
	add := func(layer, share string) {
		key := chart.Key{Text: phrase.Join(" ", layerName(layer), share), Sample: chart.Solid, Style: layerStyle(layer)}
		if !slices.ContainsFunc(legend, func(other chart.Key) bool { return other.Style == key.Style }) {
			legend = append(legend, key)
		}
	}
	for _, layer := range leader.Layers {
		add(layer.Name, humanize.Percent(layer.Share))
	}
	for queue := []*cpuprofile.Call{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Callees...) {
		add(string(queue[0].Layer), "")
	}
	return legend
}

// readProfile reads a compressed CPU profile. The run may be untrusted, so the file can neither
// link out of its directory nor expand to more than maxProfileSize.
func readProfile(runDir, name string) (*cpuprofile.Profile, error) {
	file, err := os.OpenInRoot(runDir, name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	decompressed, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(decompressed, maxProfileSize+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxProfileSize:
		return nil, fmt.Errorf("the profile is larger than %s", humanize.Bytes(maxProfileSize))
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}): // Parse would decompress it again, without a limit
		return nil, errors.New("the profile is compressed twice")
	}
	return cpuprofile.Parse(data)
}

func newFrame(call *cpuprofile.Call) chart.Frame {
	name := fmt.Sprintf("%.*s", maxFunctionNameLen, shortFunctionName(call.Function))
	frame := chart.Frame{
		Label:   frameLabel(name),
		Details: name + " · " + layerName(string(call.Layer)),
		Style:   layerStyle(string(call.Layer)),
		Samples: call.Samples,
	}
	for _, callee := range call.Callees {
		frame.Callees = append(frame.Callees, newFrame(callee))
	}
	return frame
}

// receiverPunctuation removes what surrounds the type of a pointer receiver.
var receiverPunctuation = strings.NewReplacer("(*", "", ")", "")

// frameLabel drops the package from a function's name, because a narrow frame would show nothing
// else: "grpc/internal/transport.(*loopyWriter).run" becomes "loopyWriter.run".
func frameLabel(function string) string {
	_, name, _ := strings.Cut(path.Base(function), ".")
	return receiverPunctuation.Replace(cmp.Or(name, function))
}

// layerStyle returns the class that has the color of a layer in the stylesheet.
func layerStyle(layer string) chart.Style { return chart.Style("layer-" + layer) }
