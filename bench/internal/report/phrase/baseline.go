package phrase

import (
	"cmp"
	"strings"

	"raftlab/bench/internal/analysis/answer"
)

// OrBaseline returns a variant's name for use in a sentence. Only a baseline can have none.
func OrBaseline(name string) string { return cmp.Or(name, answer.TheBaseline) }

// BaselineLabel is the label of a baseline that has only the usual settings.
const BaselineLabel = "baseline"

// InSentence adapts a label for use after a preposition.
func InSentence(label string) string {
	if label == BaselineLabel {
		return answer.TheBaseline
	}
	return label
}

// StartWithName adapts a sentence that starts with the name of a variant. Settings keep their lower case.
func StartWithName(sentence string) string {
	if strings.HasPrefix(sentence, answer.TheBaseline) {
		return Capitalize(sentence)
	}
	return sentence
}
