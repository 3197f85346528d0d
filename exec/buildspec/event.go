package buildspec

import "github.com/moby/moby/api/types/jsonstream"

// EventKind says what has happened in a build.
type EventKind int

// The kinds of events. The comment beside each says what [Event.Text] contains. Every event but StepBegan belongs to the
// step that began last, if there is one.
const (
	StepBegan        EventKind = iota // the instruction; Step and Steps are set
	StepCached                        // none
	StepEnded                         // the ID that the image has so far
	TriggerBegan                      // an ONBUILD instruction of the base image
	ContainerMade                     // its ID
	ContainerWarning                  // a warning of its creation
	ContainerRemoved                  // its ID
	Stdout                            // whole characters of the command's output
	Stderr                            // the same
	Pulling                           // none; Pull is set
	Warning                           // the warning
)

// Event reports the progress of a build. The API translates it for the classic build protocol, or for that of BuildKit.
type Event struct {
	Kind        EventKind
	Text        string
	Step, Steps int
	Pull        jsonstream.Message
}
