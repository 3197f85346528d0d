package nodeadd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/moby/moby/client"

	"skep/admin/cli/nodefilecmd"
)

// adminGroup is not "skep", which may be the group of a user with that name.
const adminGroup = "skep-admin"

// joinGroup adds the user $2 to the group $1, and prints the group's ID.
const joinGroup = `
getent group "$1" >/dev/null || groupadd --system "$1"
usermod --append --groups "$1" -- "$2"
echo "gid $(getent group "$1" | cut -d: -f3)"`

// grantAccess lets the login user open the API's socket, because later commands do not use sudo.
func (r *run) grantAccess(ctx context.Context, m *machine) error {
	s := m.server
	isAdminGroup := func(gid string) bool { return m.facts.file.Admin.Groups[gid] == "admin" }
	if s == nil || s.isRoot || slices.ContainsFunc(s.groups, isAdminGroup) {
		return nil
	}
	out, err := s.shell.Run(ctx, joinGroup, adminGroup, s.user)
	if err != nil {
		return err
	}
	if gid := parseSurvey(out).get("gid"); !isAdminGroup(gid) {
		patch := fmt.Sprintf("admin:\n  groups: {%s: admin}\n", gid)
		if err := nodefilecmd.Patch(ctx, quietCli{r.docker, m.node.Client}, "", patch); err != nil {
			return fmt.Errorf("add the group to admin.groups in the node file: %w", err)
		}
	}
	if err := s.target.CheckNewLogin(ctx); err != nil {
		return err
	}
	m.say("added %s to the group %s, which can use Skep without sudo", s.user, adminGroup)
	return nil
}

// quietCli directs another command's code at one node, and drops its output.
type quietCli struct {
	command.Cli
	client client.APIClient
}

func (c quietCli) Client() client.APIClient { return c.client }
func (quietCli) Out() *streams.Out          { return streams.NewOut(io.Discard) }
