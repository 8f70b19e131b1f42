package results

import "fmt"

// Plural formats a count with a regular English noun: "1 core", "2 cores".
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
