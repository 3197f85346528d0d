package volumecmd

import (
	"context"
	"fmt"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/pki/backup"
)

// Many volumes have no data of their own, such as a directory that a deploy has uploaded, or a VOLUME that an image does
// not use. They are vacant. After the loss of their node, their tasks wait for them like for any other, so skep restore
// --volumes gives them a new directory. The first task then fills it with the files of its deploy.

// refill gives a new home to the vacant volume v, which was lost. vacant has all such volumes, by name.
func (c commands) refill(ctx context.Context, v api.Volume, vacant map[string]api.Volume) backup.Outcome {
	o := backup.Outcome{Kind: "volume", Name: v.Name}
	err := c.promoteVacant(ctx, v.Name, vacant)
	// The promotion is refused if the volume has got its new home together with another volume of its tasks.
	var now api.Volume
	if c.get(ctx, path(v.Name, ""), &now) == nil && now.Epoch > v.Epoch {
		err = c.awaitHome(ctx, v.Name, now.HomeID, v.Epoch)
	}
	if err != nil {
		o.Failed = true
		o.Detail = reasonOf(err)
		o.Command = "skep volume promote " + v.Name + " --empty"
		return o
	}
	o.Back = true
	o.Detail = "it had no data when the swarm was saved; any files that a deploy uploaded are put back"
	return o
}

// promoteVacant promotes the data that a node still has of a volume, or else an empty directory. A promotion covers all
// lost volumes of a task, so it fails if one of them is not vacant: only a user may give up that data.
func (c commands) promoteVacant(ctx context.Context, name string, vacant map[string]api.Volume) error {
	var proposal api.Promotions
	err := c.get(ctx, apiclient.Query(path(name, "promotions"), "group", "1"), &proposal)
	if err != nil {
		err = c.get(ctx, apiclient.Query(path(name, "promotions"), "group", "1", "empty", "1"), &proposal)
	}
	if err != nil {
		return err
	}
	var changed []string
	for _, p := range proposal.Copies {
		changed = append(changed, p.Volume)
	}
	for _, f := range proposal.Fills {
		changed = append(changed, f.Volume)
	}
	for _, other := range changed {
		if _, ok := vacant[other]; !ok {
			return fmt.Errorf("it had no data, but its tasks also need volume %s", other)
		}
	}
	if len(changed) == 0 {
		return nil // it has just got a new home
	}
	_, err = c.post(ctx, name, "promote", proposal)
	return err
}
