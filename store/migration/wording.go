package migration

import (
	"slices"
	"strconv"
	"strings"

	"skep/store/object"
)

// wordingPrefix begins the text that takes the place of [object.Acceptance.What]. Only an acceptance without a time
// limit has a wording, and no version shows the text of such a one.
const wordingPrefix = "wording "

// raiseWording leaves an acceptance without a wording if a version before 1.2.0 has stored it, or if the swarm's level was
// too low for its code. Its problem then stays accepted until it ends.
func raiseWording(a *object.Acceptance) {
	number, isMarked := strings.CutPrefix(a.What, wordingPrefix)
	wording, err := strconv.Atoi(number)
	hasCode := a.Until == 0 && a.Code != ""
	if isMarked && err == nil && hasCode {
		a.Wording = wording
		a.What = ""
	}
}

func lowerWordings(all []object.Acceptance) []object.Acceptance {
	all = slices.Clone(all)
	for i := range all {
		if a := &all[i]; a.Wording != 0 {
			a.What = wordingPrefix + strconv.Itoa(a.Wording)
			a.Wording = 0
		}
	}
	return all
}
