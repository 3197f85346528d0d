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

// ReadRestoreReply reads the reply to a request that restores a swarm from a backup. The reply is a stream of JSON
// values: progress reports while the node loads the backup's images, and then a summary or an error. It shows a
// progress line for each image, and returns the summary.
func ReadRestoreReply(docker command.Streams, reply io.Reader) (backup.Summary, error) {
	var last backup.Step
	progress := apiclient.NewProgress(docker, "", 0)
	defer func() { progress.End() }() // progress is replaced for each image
	for lines := json.NewDecoder(reply); ; {
		var step backup.Step
		switch err := lines.Decode(&step); {
		case err != nil:
			return backup.Summary{}, fmt.Errorf("the node's response was cut off; run 'skep status' to see whether the swarm was restored: %w", err)
		case step.Error != "":
			return backup.Summary{}, errors.New(apiclient.Printable(step.Error))
		case step.Summary != nil:
			return *step.Summary, nil
		case step.Image != last.Image:
			progress.End()
			progress = apiclient.NewProgress(docker, "Loading image "+apiclient.Printable(step.Image), step.Total)
			last.Done = 0
		}
		progress.Add(step.Done - last.Done) // Done is the total so far for this image
		last = step
	}
}
