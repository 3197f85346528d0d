// Package plural writes a number with its noun, for messages. It knows only the regular English plural.
package plural

import "fmt"

// Count returns a text such as "1 file" or "2 files".
func Count[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
