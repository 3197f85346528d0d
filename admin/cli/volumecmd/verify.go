package volumecmd

import (
	"fmt"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/object"
)

// verify returns skep volume verify. The request only raises a counter in the volume's record. The volume's home,
// the node that has its data, does the work, and the command polls the record for the result.
func (c commands) verify() *cobra.Command {
	var req api.VerifyRequest
	cmd := &cobra.Command{
		Use:   "verify [OPTIONS] VOLUME",
		Short: "Verify that a backup of a volume can be restored",
		Long: `Verify that a backup of a volume can be restored.

The volume's home node restores the backup to a temporary volume, and compares it with what was
saved. If the volume has the 'verify' option, a container of the service then starts on that data,
without a network, and runs the command in that option. A database dump is first loaded by the
command in the 'restore' option. The volume and its tasks are not affected.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := c.post(cmd.Context(), args[0], "verify", req)
			if err != nil {
				return err
			}
			return c.await(cmd.Context(), v.Name, func(now api.Volume) (bool, error) { return c.verified(v, now) })
		},
	}
	cmd.Flags().StringVar(&req.Snapshot, "snapshot", "", "The ID of the backup (default: the volume's newest)")
	return cmd
}

// verified reports whether the verification has ended, and prints a success or returns the failure. asked is the
// volume as it was just after the request, and v is its present state. The request is pending until the counter
// VerifyAnswered reaches the value that VerifyAsked had then.
func (c commands) verified(asked, v api.Volume) (bool, error) {
	b := v.Backup
	if b == nil || asked.Backup == nil || b.Target != asked.Backup.Target {
		return false, fmt.Errorf("the backup target of volume %s has changed: run the command again", v.Name)
	}
	switch pending := b.VerifyAnswered < asked.Backup.VerifyAsked; {
	case pending && (!v.HomeUp || v.Error != ""):
		return false, fmt.Errorf("the verification of volume %s is pending because the volume is unavailable on its home node; run 'skep status'", v.Name)
	case pending:
		return false, nil
	case b.Reply == nil || b.Reply.Snapshot != asked.Backup.VerifySnapshot:
		return false, fmt.Errorf("this verification was superseded by a request to verify another backup of volume %s: run the command again", v.Name)
	}
	r := b.Reply
	name := fmt.Sprintf("%.8s of volume %s", r.Snapshot, v.Name)
	switch {
	case r.Flaw == object.FlawDamaged:
		return false, fmt.Errorf("backup %s cannot be restored: %s; run 'skep volume backup %s' to make a new backup", name, apiclient.Printable(r.Error), v.Name)
	case r.Error != "":
		return false, fmt.Errorf("backup %s is not verified: %s", name, apiclient.Printable(r.Error))
	case r.Flaw == object.FlawShrunk:
		return false, fmt.Errorf("backup %s can be restored, but %s", name, api.ShrunkBackup(v.Name))
	case r.Flaw != "":
		return false, fmt.Errorf("backup %s is not verified, although it can be restored: %s", name, lacking(v, r))
	case r.Checked:
		c.say("Backup %s is verified: it was restored, and the verify command succeeded.", name)
	case r.Restored:
		c.say("Backup %s is verified: it was restored, and matches what was saved.", name)
	default:
		c.say("Backup %s is verified: it was read back, and matches what was saved. %s does not have enough disk space for a test restore.", name, v.Home)
	}
	return true, nil
}

// lacking says why a backup that has passed its verification may lack the service's data.
func lacking(v api.Volume, r *api.Verification) string {
	b := &api.VolumeBackup{Flaw: r.Flaw}
	if last := v.Backup.Last; last != nil && last.ID == r.Snapshot {
		b.Omits = last.Omits
	}
	why, _ := b.Gap()
	return apiclient.Printable(why) + "; " + api.AcceptGap(v.Name)
}

// lastProof says when a backup of a volume was last verified successfully. It is empty for a volume without backups.
func lastProof(v api.Volume) string {
	b := v.Backup
	if b == nil {
		return ""
	}
	text := "never"
	if b.Proved != nil {
		text = api.Age(v.Now, b.Proved.Proved) + " ago"
	}
	if b.Unproved() != "" {
		text += " (the last attempt failed)"
	}
	return text
}
