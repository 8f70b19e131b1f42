package history

import (
	"time"

	"github.com/anishathalye/porcupine"
)

// maxSearchSteps bounds the memory of a search to about 50 MiB. Porcupine keeps the set of the operations that it has
// ordered, with one bit for each of up to load.MaxAccesses, after each step that the model accepts.
const maxSearchSteps = 200_000

// search tries the orders of a history until it has used up the timeout or maxSearchSteps.
func search(operations []porcupine.Operation, timeout time.Duration) porcupine.CheckResult {
	if timeout <= 0 { // Porcupine would take 0 to mean no timeout
		return porcupine.Unknown
	}
	var steps stepBudget
	result := porcupine.CheckOperationsTimeout(steps.limit(model), operations, timeout)
	if result == porcupine.Illegal && steps.isSpent() {
		return porcupine.Unknown
	}
	return result
}

// stepBudget counts the steps of one search.
type stepBudget struct{ taken int }

func (b *stepBudget) isSpent() bool { return b.taken >= maxSearchSteps }

// limit returns a model that rejects every step once the budget is spent, which ends the search.
func (b *stepBudget) limit(m porcupine.Model) porcupine.Model {
	step := m.Step
	m.Step = func(state, input, output any) (bool, any) {
		if b.isSpent() {
			return false, state
		}
		isValid, next := step(state, input, output)
		if isValid {
			b.taken++
		}
		return isValid, next
	}
	return m
}
