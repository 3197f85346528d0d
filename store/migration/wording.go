package migration

import (
	"slices"
	"strconv"
	"strings"

	"skep/store/object"
)

// wordingPrefix begins the text that takes the place of [object.Acknowledgement.What]. Only an acknowledgement without a time
// limit has a wording, and no version shows the text of such a one.
const wordingPrefix = "wording "

// raiseWording leaves an acknowledgement without a wording if a version before 1.2.0 has stored it, or if the swarm's level was
// too low for its code. Its problem then stays acknowledged until it ends.
func raiseWording(a *object.Acknowledgement) {
	number, isMarked := strings.CutPrefix(a.What, wordingPrefix)
	wording, err := strconv.Atoi(number)
	hasCode := a.Until == 0 && a.Code != ""
	if isMarked && err == nil && hasCode {
		a.Wording = wording
		a.What = ""
	}
}

// RaiseWordings is [Raise] for a list of acknowledgements. It changes them in place.
func RaiseWordings(all []object.Acknowledgement) {
	for i := range all {
		raiseWording(&all[i])
	}
}

// LowerWordings returns acknowledgements as level 6 holds them.
func LowerWordings(all []object.Acknowledgement) []object.Acknowledgement {
	all = slices.Clone(all)
	for i := range all {
		if a := &all[i]; a.Wording != 0 {
			a.What = wordingPrefix + strconv.Itoa(a.Wording)
			a.Wording = 0
		}
	}
	return all
}
