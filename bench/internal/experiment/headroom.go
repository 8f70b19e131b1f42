package experiment

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// This file keeps the changes of --explain within the rules of "An oversized message" in docs/tuning.md. A trial
// cannot tell whether a change breaks them, because appends grow to their limit only once a follower has a backlog.

// appendLimits are the settings of the write path that decide whether a full append fits into a message.
type appendLimits struct {
	isSplit     bool
	messageSize setting.Size
	size        setting.Size
	count       int
}

func (s *Settings) appendLimits() appendLimits {
	path := s.WritePath()
	return appendLimits{
		isSplit:     path.ChunkingStrategy().SplitsAppends(),
		messageSize: path.MaxMessageSize,
		size:        path.AppendSize,
		count:       path.AppendCount,
	}
}

// maxSize returns the largest safe value of append-size if appends are not split.
func (l appendLimits) maxSize() setting.Size {
	return setting.Size(transport.FittingAppendSize(int(l.messageSize)))
}

// fitsAppends reports whether appends are split, or else kept within a message by their size or their count.
func (s *Settings) fitsAppends() bool {
	l := s.appendLimits()
	_, largest := s.footprint().largestValue()
	entrySize := float64(largest) + entryOverhead + float64(s.footprint().extraKeySize())
	countsCommands := l.count > 0 && s.Uses(param.AppendCount.Name) && s.WritePath().Packing != node.PackingPacked
	return l.isSplit || l.size <= l.maxSize() || countsCommands && float64(l.count)*entrySize <= float64(l.messageSize)
}

// fitsChunks reports whether a chunk fits into a message. raftkv shortens one that does not, but a library would not.
func (s *Settings) fitsChunks() bool {
	path := s.WritePath()
	return path.ChunkSize <= path.MaxMessageSize
}

// FitsAppends reports whether every append fits into a message after a change of the first variant, whatever
// the backlog of a follower.
func (m *Matrix) FitsAppends(c Change) bool {
	_, changed, ok := m.withHeadroom(m.Variants[0].requested.settings, c.Fields)
	return ok && changed.fitsAppends()
}

// withHeadroom returns the fields with which to try a change, and the settings that result. Unless appends are split,
// it lowers a new append-size to half the message-size limit, and adds that value to a higher limit that needs it.
// ok is false if the change is invalid, or sets limits under which a message can be oversized all the same.
func (m *Matrix) withHeadroom(base Settings, fields Fields) (safe Fields, changed Settings, ok bool) {
	changed, err := m.experiment.applyChange(base, fields)
	if err != nil {
		return nil, changed, false
	}
	before, after := base.appendLimits(), changed.appendLimits()
	safe = slices.Clone(fields)
	if !after.isSplit && after.size > after.maxSize() {
		fitting := Fields{{Key: param.AppendSize.Name, Value: after.maxSize().String()}}
		isOption := results.OptionsOf(m.experiment.Presets).Allows(fitting.Map(), changed.Map())
		isSet := fields.hasOnAnyNode(param.AppendSize.Name)
		if !isSet && isOption && after.messageSize > before.messageSize && !changed.fitsAppends() {
			safe = append(safe, fitting...)
		}
		for i, f := range safe {
			if setting.NameOf(f.Key) == param.AppendSize.Name {
				safe[i].Value = fitting[0].Value
			}
		}
		changed, err = m.experiment.applyChange(base, safe)
	}
	// A baseline may break a rule itself, which is no reason to withhold the changes of other settings.
	breaksAppends := !changed.fitsAppends() && changed.appendLimits() != before
	breaksChunks := !changed.fitsChunks() && base.fitsChunks()
	// A chunk as large as the limit leaves no room for its header.
	fillsMessage := !after.isSplit && fields.hasOnAnyNode(param.ChunkSize.Name) &&
		changed.WritePath().ChunkSize >= after.messageSize
	return safe, changed, err == nil && !breaksAppends && !breaksChunks && !fillsMessage
}
