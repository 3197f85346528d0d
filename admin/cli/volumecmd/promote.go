package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/cli/cli"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/object"
)

// A volume's data is on one node, its home. If that node is lost, the volume can continue from a copy on another
// node or from a backup, but the latest writes may be missing. skep volume promote lets the user make that decision.
// It asks the manager for a proposal ([api.Promotions]), explains it, and sends the same proposal back as the user's
// consent.
//
// A proposal covers all volumes that a task mounts together. Copies are the volumes for which a node has data. Fills
// have no such data, and get a backup or start empty. Followers keep their data, and move to the same node.

type promoteOptions struct {
	node, data string
	empty, yes bool
}

func (c commands) promote() *cobra.Command {
	var o promoteOptions
	cmd := &cobra.Command{
		Use:   "promote [OPTIONS] VOLUME",
		Short: "Make a copy or a backup the volume's data",
		Long: `Make a copy or a backup the volume's data.

Use this command when the volume's home node is lost or has come back with older data, or when a
node has data from a former swarm. It proposes the newest data, which may be a backup, shows its age
and size, and asks for confirmation. With --data, you can choose any data directory that
'skep volume ls --all' lists. The replaced data is kept as a local volume.

The volumes that a task mounts together are promoted together. A volume without a copy is restored
from its backup, or starts empty.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.empty && o.data != "" {
				return errors.New("--empty cannot be used with --data")
			}
			return c.runPromote(cmd.Context(), args[0], o)
		},
	}
	cmd.Flags().StringVar(&o.node, "node", "", "Node whose data to promote (default: the node with the newest data)")
	cmd.Flags().StringVar(&o.data, "data", "", "ID of the data directory to promote, from 'skep volume ls --all'")
	cmd.Flags().BoolVar(&o.empty, "empty", false, "Start a new or lost volume empty; any older data is kept as a local volume")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "Do not prompt for confirmation")
	return cmd
}

// startEmpty lets a new volume start empty, which needs no proposal.
func (c commands) startEmpty(ctx context.Context, name string, yes bool) error {
	c.say("If volume %s is new, it will start empty. The data of earlier volumes of that name is kept.", name)
	if err := c.confirm("Start empty?", yes); err != nil {
		return err
	}
	_, err := c.post(ctx, name, "promote", api.Promotions{Empty: true})
	return err
}

// runPromote gets a proposal, asks the user, and waits until the promotion is complete.
func (c commands) runPromote(ctx context.Context, name string, o promoteOptions) error {
	empty := ""
	if o.empty {
		empty = "1"
	}
	var proposal api.Promotions
	err := c.get(ctx, apiclient.Query(path(name, "promotions"), "node", o.node, "data", o.data, "empty", empty, "group", "1"), &proposal)
	// A proposal to start empty is listed in Fills. A manager makes none for a new volume.
	unproposed := o.empty && len(proposal.Fills) == 0 && (err == nil || c.isNew(ctx, name))
	switch {
	case unproposed && o.node != "":
		return errors.New("--node applies only to a lost volume: a new volume starts on the node of its first task")
	case unproposed:
		return c.startEmpty(ctx, name, o.yes)
	case err != nil:
		return err
	}
	c.explainProposal(proposal)
	if err = c.confirm("Promote?", o.yes); err != nil {
		return err
	}
	isEarlier := func(p api.Promotion) bool { return p.Data != nil && p.Data.Kind == api.DataDirEarlier }
	if slices.ContainsFunc(proposal.Copies, isEarlier) {
		c.say("Reconstructing the earlier state of the volume. This takes as long as copying the volume.")
	}
	v, err := c.post(ctx, name, "promote", proposal)
	if err != nil {
		return err
	}
	return c.awaitGroup(ctx, proposal, cmp.Or(proposal.NodeID, v.HomeID))
}

// isNew reports whether a volume has never had data.
func (c commands) isNew(ctx context.Context, name string) bool {
	var v api.Volume
	return c.get(ctx, path(name, ""), &v) == nil && (v.Home == "" || v.Origin == object.OriginNew && v.HomeUp)
}

// awaitGroup waits until a node is the home of all volumes of a proposal.
func (c commands) awaitGroup(ctx context.Context, proposal api.Promotions, node string) error {
	for _, p := range proposal.Copies {
		if err := c.awaitHome(ctx, p.Volume, node, 0); err != nil {
			return err
		}
	}
	for _, f := range proposal.Fills {
		// The node may already be the home. The epoch rises when the volume's data is replaced.
		err := c.awaitHome(ctx, f.Volume, node, f.Epoch)
		// If the backup cannot be restored, older data on a node that answers may still help.
		i := slices.IndexFunc(f.Others, func(o api.DataDir) bool { return !o.Recorded })
		if err != nil && f.Backup != nil && i >= 0 {
			return fmt.Errorf("%w. To continue with the volume's older data, run: skep volume promote %s --node %s", err, f.Volume, apiclient.Printable(f.Others[i].Node))
		}
		if err != nil {
			return err
		}
	}
	for _, name := range proposal.Followers {
		if err := c.awaitHome(ctx, name, node, 0); err != nil {
			return err
		}
	}
	return nil
}

// explainProposal says what each volume gets, and what the user gives up.
func (c commands) explainProposal(proposal api.Promotions) {
	var unreached string
	for _, p := range proposal.Copies {
		c.explainPromotion(proposal.Now, p)
		if proposal.NodeID != "" && p.NodeID != proposal.NodeID {
			c.say("  It then moves to %s, where the tasks can run.", proposal.Node)
		}
		unreached = cmp.Or(unreached, p.Unreached)
	}
	for _, f := range proposal.Fills {
		c.explainFill(proposal, f)
		unreached = cmp.Or(unreached, f.Unreached)
	}
	for _, note := range proposal.Notes {
		c.say("%s", note)
	}
	if unreached != "" {
		c.say("If %s is only disconnected, its task still serves requests and writes data there. Switch that machine off first.", unreached)
	}
}

// explainFill describes a volume that gets a backup or starts empty.
func (c commands) explainFill(ps api.Promotions, f api.Fill) {
	if b := f.Backup; b != nil {
		c.say("Volume %s will be restored from backup %s on %s. The backup is %s old (%s) and has %s and %s. Later writes are not in it.",
			f.Volume, b.ShortID(), ps.Node, api.Age(ps.Now, b.Taken), b.Taken.Local().Format(time.DateTime), english.Plural(int(b.Files), "file", ""), size(b.Size))
		if b.Flaw != "" {
			c.say("  The backup is marked as %s.", b.Flaw)
		}
		if b.Dump {
			c.say("  The backup is a dump. Only what the 'restore' command writes to this volume is kept.")
		}
	} else {
		c.say("Volume %s starts empty on %s. If its old data reappears, it is kept as a local volume.", f.Volume, ps.Node)
	}
	if f.Backup == nil && f.Files > 0 { // a measurement without files may be from before the first write
		c.say("  It had %s and %s when it was last measured.", english.Plural(int(f.Files), "file", ""), size(f.Size))
	}
	c.explainOthers(ps.Now, f.Others)
}

// explainPromotion describes the data that a volume continues with, and the writes that it will lack.
func (c commands) explainPromotion(now time.Time, p api.Promotion) {
	switch {
	case p.Stays:
		c.say("Volume %s continues with the data on %s. Any other data that was written under this volume's name is kept as a local volume.", p.Volume, p.Node)
	case p.Final:
		c.say("The copy of volume %s on %s has every write: it was synced after its tasks had stopped.", p.Volume, p.Node)
	case !p.Taken.IsZero():
		c.say("The copy of volume %s on %s is %s old (%s). Later writes are not in it.",
			p.Volume, p.Node, api.Age(now, p.Taken), p.Taken.Local().Format(time.DateTime))
	case p.Data == nil:
		c.say("Volume %s continues with the data on %s. Data written on other nodes is kept there as a local volume.", p.Volume, p.Node)
	default:
		c.say("Volume %s continues with the data on %s (%s). Data written on other nodes is kept there as a local volume.", p.Volume, p.Node, summary(now, *p.Data))
	}
	if !p.Taken.IsZero() && p.Data != nil && p.Data.Files >= 0 {
		c.say("  It has %s and %s.", english.Plural(int(p.Data.Files), "file", ""), size(p.Data.Size))
	}
	if p.Taken.IsZero() && p.Data != nil && !p.Data.Taken.IsZero() {
		c.say("  It is %s old (%s). Later writes are not in it.", api.Age(now, p.Data.Taken), p.Data.Taken.Local().Format(time.DateTime))
	}
	c.explainOthers(now, p.Others)
}

// explainOthers lists the data on other nodes that the proposal passes over.
func (c commands) explainOthers(now time.Time, others []api.DataDir) {
	for _, o := range others {
		if !o.Recorded {
			c.say("  Not chosen: %s on %s (%s).", o.ID, o.Node, summary(now, o))
		} else if !o.Taken.IsZero() {
			c.say("  %s does not respond, and has a copy that is %s old.", o.Node, api.Age(now, o.Taken))
		}
	}
}

// summary describes a directory with data of a volume in a few words.
func summary(now time.Time, d api.DataDir) string {
	if d.LastWrite.IsZero() {
		return string(d.Kind)
	}
	return string(d.Kind) + ", " + size(d.Size) + ", last written " + api.Age(now, d.LastWrite) + " ago"
}

// offerNewer tells a user who is about to restore a backup that a promotion would give newer data. The server
// has already named the copies, so this is for other data, such as a directory that was set aside.
func (c commands) offerNewer(ctx context.Context, name string, backup time.Time) {
	var ps api.Promotions
	if err := c.get(ctx, path(name, "promotions"), &ps); err != nil || len(ps.Copies) == 0 {
		return // the volume works, or no node has data of it
	}
	p := ps.Copies[0]
	isCopy := !p.Taken.IsZero()
	if p.Data != nil && !p.Stays && !isCopy && p.Data.LastWrite.After(backup) {
		c.say("%s has data that was written after this backup (%s). To use that data instead, run: skep volume promote %s", p.Node, summary(ps.Now, *p.Data), name)
	}
}
