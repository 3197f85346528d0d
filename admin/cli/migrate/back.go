package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/migrate/plan"
)

// back is skep migrate back. It begins the return of a group, or continues one that was interrupted.
func (s *session) back(ctx context.Context, names []string) error {
	e := s.journal.find(names)
	if e == nil {
		return s.checkInDocker(ctx, names[0])
	}
	if err := checkNames("back", &e.Group, names); err != nil {
		return err
	}
	return s.goBack(ctx, e)
}

func (s *session) goBack(ctx context.Context, e *entry) error {
	if err := s.turn(ctx, e); err != nil {
		return err
	}
	if err := s.walk(ctx, e); err != nil {
		return fmt.Errorf("%w\n%s has the newest data. To continue, run: %s", err, e.stage().newest, s.command("back", e))
	}
	for _, text := range e.Added {
		s.say("  note:     %s", text)
	}
	if err := s.proveReturn(ctx, e); err != nil {
		return fmt.Errorf("%s is back in Docker with its data, but does not respond as it did before the move: %w", title(&e.Group), err)
	}
	s.say("%s runs in Docker.", title(&e.Group))
	return nil
}

// checkInDocker handles a name that the journal lacks. A complete return removes its entry, so repeating
// the command is no error if Docker has the group.
func (s *session) checkInDocker(ctx context.Context, name string) error {
	d, err := s.readDocker(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(plan.Make(plan.Input{Docker: d}).Groups, func(g plan.Group) bool { return slices.Contains(g.Names, name) }) {
		return fmt.Errorf("the journal in %s has no record of moving %s: run this command on the machine where you ran 'skep migrate move'", s.flags.journalDir, name)
	}
	s.say("%s runs in Docker.", name)
	return nil
}

// turn enters the first phase of a return, unless one is under way. Which phase that is depends on the
// side that has the newest data: see stages.
func (s *session) turn(ctx context.Context, e *entry) error {
	now := e.stage()
	if now.verb == "back" {
		return nil
	}
	if now.newest == nameOfDocker {
		// Skep has run no task, so nothing is copied back. Volumes that were placed already stay in Skep.
		if now.phase == placing && len(e.Volumes) > 0 {
			e.Added = []string{"Skep may keep unused copies of the volumes, which the next move asks you to remove"}
		}
		return s.enter(ctx, e, now.back)
	}
	// Skep may have written, so its data returns. Most of it is copied while the services still run. The
	// phase changes only afterwards, so a refusal or a failed copy stops nothing.
	st, err := s.reread(ctx)
	if err != nil {
		return err
	}
	if err = s.checkReturn(ctx, st, e); err != nil {
		return refused([]string{err.Error()})
	}
	s.say("Copying the volumes of %s to Docker while it runs", title(&e.Group))
	if err = s.eachVolume(ctx, st, &e.Group, api.MigrateStep{Action: api.MigrateCopyOut, Round: e.Round}); err != nil {
		return err
	}
	present, err := s.readPresent(ctx)
	if err != nil {
		return err
	}
	e.Added = e.Since(present)
	return s.enter(ctx, e, now.back)
}

// readPresent returns Skep's objects, to tell the user which changes since the move do not return.
func (s *swarms) readPresent(ctx context.Context) (plan.Present, error) {
	services, servicesErr := s.skep.services(ctx)
	networks, networksErr := s.skep.NetworkList(ctx, client.NetworkListOptions{})
	secrets, secretsErr := s.skep.SecretList(ctx, client.SecretListOptions{})
	configs, configsErr := s.skep.ConfigList(ctx, client.ConfigListOptions{})
	p := plan.Present{Services: services, Networks: map[string]string{}, Created: map[string]time.Time{}}
	for _, n := range networks.Items {
		p.Networks[n.ID] = n.Name
	}
	for _, o := range secrets.Items {
		p.Created[o.ID] = o.CreatedAt
	}
	for _, o := range configs.Items {
		p.Created[o.ID] = o.CreatedAt
	}
	return p, errors.Join(servicesErr, networksErr, secretsErr, configsErr)
}

// checkReturn fails if Docker could not take the services, or would not get the present data.
func (s *swarms) checkReturn(ctx context.Context, st *state, e *entry) error {
	if err := s.docker.checkAbsent(ctx, &e.Group); err != nil {
		return err
	}
	if err := e.CheckReferences(st.Docker); err != nil {
		return err
	}
	list, err := s.skep.volumes(ctx)
	for _, v := range e.Volumes {
		if err == nil && !v.PerNode {
			err = checkHome(st, e, v, list)
		}
	}
	return err
}

// checkHome refuses the return of a swarm volume unless its present data is on the node that it
// came to, and only the group mounts it. The copy reads that node's directory, which is outdated if the
// volume has moved on. The return also removes the volume, which another service would lose.
func checkHome(st *state, e *entry, v plan.Volume, list []api.Volume) error {
	i := slices.IndexFunc(list, func(o api.Volume) bool { return o.Name == v.Name })
	m, ok := st.Skep.Machines[v.Node]
	switch {
	case i < 0:
		return fmt.Errorf("volume %s is no longer in Skep", v.Name)
	case !ok:
		return fmt.Errorf("cannot move volume %s back to %s: Skep or Docker does not respond there", v.Name, st.Docker.Hostname(v.Node))
	case list[i].HomeID != m.Node.ID || list[i].Move != nil:
		return fmt.Errorf("volume %s can only move back from the node that it was migrated to: first run 'skep volume move %[1]s %s'", v.Name, m.Node.Description.Hostname)
	case list[i].Error != "":
		return fmt.Errorf("volume %s: %s", v.Name, list[i].Error)
	}
	for _, user := range list[i].Users {
		if !e.Has(user) {
			return fmt.Errorf("service %s also mounts volume %s, but was not migrated from Docker: remove that service first", user, v.Name)
		}
	}
	return nil
}

// leave stops the group in Skep, and makes the last copy.
func (s *session) leave(ctx context.Context, st *state, e *entry) error {
	s.say("Removing the services from Skep")
	there, err := s.skep.services(ctx)
	for _, service := range e.Services {
		if o, ok := there[service.Spec.Name]; ok && err == nil {
			err = s.skep.remove(ctx, o.ID)
		}
	}
	if err != nil {
		return err
	}
	s.say("Waiting for Skep's containers to stop")
	if err = s.awaitStopped(ctx, st, s.skep, &e.Group); err != nil {
		return err
	}
	// The volumes may have moved since turn checked them, and the command may have been resumed much later.
	if err = s.checkReturn(ctx, st, e); err != nil {
		return err
	}
	s.say("Copying the last changes")
	return s.eachVolume(ctx, st, &e.Group, api.MigrateStep{Action: api.MigrateCopyOut, Round: e.Round, Last: true})
}

// swap gives Docker's volumes the data of the last copy, and keeps what they had as other volumes.
func (s *session) swap(ctx context.Context, st *state, e *entry) error {
	s.say("Replacing Docker's volumes with the copies")
	if err := s.skep.checkAbsent(ctx, &e.Group); err != nil {
		return err
	}
	return s.eachVolume(ctx, st, &e.Group, api.MigrateStep{Action: api.MigrateSwap, Round: e.Round})
}

// restart creates the services in Docker. It removes Skep's volumes only after Docker's tasks run on the
// returned data, so a failure leaves that data on both sides.
func (s *session) restart(ctx context.Context, st *state, e *entry) error {
	if err := s.recreate(ctx, st, e); err != nil {
		return err
	}
	s.say("Removing Skep's copies of the volumes")
	for _, v := range e.Volumes {
		if err := s.drop(ctx, st, e, v); err != nil {
			return fmt.Errorf("remove Skep's volume %s: %w", v.Name, err)
		}
		s.say("  Docker's data from before the move is kept on %s as volume %s", st.Docker.Hostname(v.Node), api.KeptVolume(v.Name, e.Round))
	}
	return nil
}

// drop removes Skep's volume once Docker runs on its data again. It would otherwise block a later move,
// which never replaces a volume.
func (s *swarms) drop(ctx context.Context, st *state, e *entry, v plan.Volume) error {
	if v.PerNode {
		// It is a local volume, which only its node can remove.
		_, err := s.step(ctx, st, api.MigrateStep{Action: api.MigrateDrop, DockerNode: v.Node, Volume: v.Name, Round: e.Round})
		return err
	}
	return s.await(ctx, func(ctx context.Context) (string, error) {
		list, err := s.skep.volumes(ctx)
		i := slices.IndexFunc(list, func(o api.Volume) bool { return o.Name == v.Name })
		if i < 0 {
			return "", err
		}
		if !list[i].Removing {
			_, err = s.skep.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{})
		}
		return "it is still being removed", err
	})
}

// abandonMove returns a group that Skep has never run, so Docker's volumes have the newest data.
func (s *session) abandonMove(ctx context.Context, st *state, e *entry) error {
	there, err := s.docker.services(ctx)
	if err != nil {
		return err
	}
	// The move may have been interrupted before it had removed all services. Those that are left run on.
	gone := plan.Group{Services: slices.DeleteFunc(slices.Clone(e.Services), func(o plan.Service) bool { return there[o.Spec.Name].ID != "" })}
	s.say("Waiting for Docker's containers to stop")
	if err = s.awaitStopped(ctx, st, s.docker, &gone); err != nil {
		return err
	}
	return s.recreate(ctx, st, e)
}

// recreate creates the services in Docker, with constraints that keep them with their data. The journal
// records those first, so that a later move can take them out again.
func (s *session) recreate(ctx context.Context, st *state, e *entry) error {
	s.say("Creating the services in Docker")
	if err := s.skep.checkAbsent(ctx, &e.Group); err != nil {
		return err
	}
	var specs []swarm.ServiceSpec
	for _, service := range e.Services {
		spec, pins := e.ForDocker(st.Docker, service)
		if len(pins) > 0 {
			all := slices.Concat(strings.Fields(s.journal.Pins[spec.Name]), pins) // the spec may have those of an earlier return
			s.journal.Pins[spec.Name] = strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), " ")
			s.say("  %s gets the constraint %s, so that it stays on the node with its data and ports", spec.Name, strings.Join(pins, " and "))
		}
		specs = append(specs, spec)
	}
	if err := s.journal.save(); err != nil {
		return err
	}
	return s.create(ctx, st, e, s.docker, specs)
}
