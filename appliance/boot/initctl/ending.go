package initctl

import (
	"os"
	"strconv"
)

// The first process ends the node with a signal, which says neither how the machine ends nor how long the node needs.
// Two files do.
const (
	powersOffFile = Dir + "/powers-off"
	handOverFile  = Dir + "/hands-over"
)

// NoteEnding is called by the first process before it signals the node.
func NoteEnding(powersOff bool) error {
	return os.WriteFile(powersOffFile, strconv.AppendBool(nil, powersOff), 0o600)
}

// Ending is called by the node after the signal. Until it calls done, [HandsOver] is true.
func Ending() (powersOff bool, done func()) {
	text, _ := os.ReadFile(powersOffFile)      // without it, the machine is expected back
	_ = os.WriteFile(handOverFile, nil, 0o600) // without it, the node has less time
	return string(text) == "true", func() { _ = os.Remove(handOverFile) }
}

// HandsOver reports whether the node is still handing its volumes over.
func HandsOver() bool {
	_, err := os.Stat(handOverFile)
	return err == nil
}
