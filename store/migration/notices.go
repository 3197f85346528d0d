package migration

import (
	"slices"

	"skep/store/object"
)

// wordsKeyLength is the length of the key by which versions without kinds of problems identified a notice. It is a hash
// of the problem's text. Today's keys are longer.
const wordsKeyLength = 16

// dropWordsKeys forgets the notices with such keys. They match no problem, so the notifier would report each as
// resolved. Without the notice, it only repeats the alert if the problem still exists.
func dropWordsKeys(s State) (steps []Step) {
	hasWordsKey := func(n object.Notice) bool { return len(n.Key) == wordsKeyLength }
	for n := range s.Notifiers {
		if slices.ContainsFunc(n.Told, hasWordsKey) {
			next := object.Copy(n)
			next.Told = slices.DeleteFunc(next.Told, hasWordsKey)
			steps = append(steps, update(n, next))
		}
	}
	return steps
}
