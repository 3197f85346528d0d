package imageapi

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/jsonstream"

	"skep/exec/buildspec"
)

// classicMessage turns an event of the node's builder into a line of the reply to POST /build. It uses the exact
// wording of Docker's classic builder, because tools parse it.
func classicMessage(e buildspec.Event) jsonstream.Message {
	var line string
	switch e.Kind {
	case buildspec.Pulling:
		return e.Pull
	case buildspec.Stdout:
		return jsonstream.Message{Stream: e.Text}
	case buildspec.Stderr:
		return jsonstream.Message{Stream: "\x1b[91m" + e.Text + "\x1b[0m"} // red
	case buildspec.StepBegan:
		line = fmt.Sprintf("Step %d/%d : %s", e.Step, e.Steps, e.Text)
	case buildspec.StepCached:
		line = " ---> Using cache"
	case buildspec.StepEnded:
		line = " ---> " + shortID(e.Text)
	case buildspec.TriggerBegan:
		line = "# Executing build trigger: " + e.Text
	case buildspec.ContainerMade:
		line = " ---> Running in " + shortID(e.Text)
	case buildspec.ContainerWarning:
		line = " ---> [Warning] " + e.Text
	case buildspec.ContainerRemoved:
		line = " ---> Removed intermediate container " + shortID(e.Text)
	case buildspec.Warning:
		line = "[Warning] " + e.Text
	}
	return jsonstream.Message{Stream: line + "\n"}
}

func shortID(id string) string { return fmt.Sprintf("%.12s", strings.TrimPrefix(id, "sha256:")) }
