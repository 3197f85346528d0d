package volumecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/docker/cli/cli/command"

	"skep/admin/cli/apiclient"
	"skep/pki/backup"
)

// ReadRestoreReply shows the progress in the reply to a restore, and returns its summary.
func ReadRestoreReply(docker command.Streams, reply io.Reader) (backup.Summary, error) {
	var last backup.Step
	progress := apiclient.NewProgress(docker, "", 0)
	defer func() { progress.End() }()
	for lines := json.NewDecoder(reply); ; {
		var step backup.Step
		switch err := lines.Decode(&step); {
		case err != nil:
			return backup.Summary{}, fmt.Errorf("the node's reply broke off; skep status shows whether it has restored the swarm: %w", err)
		case step.Error != "":
			return backup.Summary{}, errors.New(apiclient.Printable(step.Error))
		case step.Summary != nil:
			return *step.Summary, nil
		case step.Image != last.Image:
			progress.End()
			progress = apiclient.NewProgress(docker, "Loading image "+apiclient.Printable(step.Image), step.Total)
			last.Done = 0
		}
		progress.Add(step.Done - last.Done)
		last = step
	}
}
