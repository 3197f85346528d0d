package api

import (
	"fmt"
	"strings"
	"time"
)

// A swarm volume has its data on one node, its home, and may have a standby copy on another. If the home is
// lost, a promotion makes that copy the volume's data. With the option failover, the leader promotes it without a
// user. The copy lags behind, so the last writes are lost; MaxLoss is the longest such period that the user allows.

// FailoverStatus says whether a volume with the option failover would fail over now.
type FailoverStatus struct {
	// To is the standby that would take over, if there is one.
	To string `json:",omitempty"`
	// NotReady is why it would not, or empty. NotReadySince is since when; short times of readiness do not end that.
	NotReady      string    `json:",omitempty"`
	NotReadySince time.Time `json:",omitzero"`
	MaxLoss       time.Duration
	// After is how long the volume waits for a home that is lost, or 0.
	After time.Duration `json:",omitzero"`
	// Uncopied names the volumes of the same tasks that say copies: 1, and so prevent a failover.
	Uncopied []string `json:",omitzero"`
}

// CopyHint returns the command line that gives volumes with copies: 1 the copies of their group.
func CopyHint(uncopied []string) string {
	var commands []string
	for _, name := range uncopied {
		commands = append(commands, "skep volume update "+name+" --rm copies")
	}
	return strings.Join(commands, "; ")
}

// UncopiedWarning says that volumes with copies: 1 prevent the failover of a volume's tasks.
func UncopiedWarning(volume string, uncopied []string) string {
	return fmt.Sprintf("the tasks that use volume %s cannot fail over automatically, because 'copies: 1' is set on %s. To replicate all their data, run: %s",
		volume, strings.Join(uncopied, " and "), CopyHint(uncopied))
}

// Failover is a promotion that the leader has made by itself.
type Failover struct {
	At time.Time
	// From is the former home.
	From string
	// LostFrom is the instant of the promoted copy, and LostUntil when the former home was last heard.
	// By Fenced its tasks had ended. All three are by that home's clock. The first two are equal if
	// nothing was lost.
	LostFrom, LostUntil, Fenced time.Time
}
