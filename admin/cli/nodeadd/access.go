package nodeadd

import (
	"context"
	"slices"
)

// adminGroup is not "skep", which may be the group of a user with that name.
const adminGroup = "skep-admin"

// grantScript adds the user $2 to the group $1, and that group to the node file. $3 is the socket, or empty.
const grantScript = `
getent group "$1" >/dev/null || groupadd --system "$1"
usermod --append --groups "$1" -- "$2"
printf 'admin:\n  groups: {%s: admin}\n' "$(getent group "$1" | cut -d: -f3)" |
	DOCKER_CONTEXT=default skep ${3:+"--host=unix://$3"} node-file apply --patch -`

// grantAccess lets the login user open the API's socket, because later commands do not use sudo.
func (r *run) grantAccess(ctx context.Context, m *machine) error {
	s := m.server
	isAdminGroup := func(gid string) bool { return m.facts.file.Admin.Groups[gid] == "admin" }
	if s == nil || s.isRoot || slices.ContainsFunc(s.groups, isAdminGroup) {
		return nil
	}
	if _, err := s.shell.Run(ctx, grantScript, adminGroup, s.user, s.target.Socket()); err != nil {
		return err
	}
	if err := s.target.CheckNewLogin(ctx); err != nil {
		return err
	}
	m.say("added %s to the group %s, which can use Skep without sudo", s.user, adminGroup)
	return m.inspect(ctx, r.swarm.stored)
}
