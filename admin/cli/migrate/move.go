package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
)

func newRound() string { return time.Now().UTC().Format("20060102-150405") }

// move is skep migrate move. It begins the move of a group, or continues one that was interrupted. The
// functions stop, place and start below do the work of its phases: see stages.
func (s *session) move(ctx context.Context, names []string) (err error) {
	e := s.journal.find(names)
	switch {
	case e == nil:
		e, err = s.begin(ctx, names)
	case e.Phase == moved:
		err = s.checkMoved(ctx, e, names) // repeating a complete move does nothing
	case e.stage().verb == "move":
		err = cmp.Or(checkNames("move", &e.Group, names), s.checkUnchecked(e))
	default:
		err = s.unfinished(e) // a return is under way, and has to end first
	}
	if err != nil {
		return err
	}
	var failed unprovenError
	err = s.walk(ctx, e)
	switch {
	case errors.As(err, &failed) && ctx.Err() == nil:
		// The services do not work in Skep. If the user has interrupted the command, that is not known.
		return s.retreat(ctx, e, failed)
	case err != nil:
		return fmt.Errorf("%w\n%s has the newest data. Run this command again to continue, or return to Docker with: %s", err, e.stage().newest, s.command("back", e))
	}
	s.say("%s runs in Skep.", title(&e.Group))
	return nil
}

// checkUnchecked refuses the option --unchecked of a resumed move if it names nothing of the group.
func (s *session) checkUnchecked(e *entry) error {
	if len(s.flags.unchecked) > 0 && len(e.Checked(s.flags.unchecked)) == len(e.Services) {
		return fmt.Errorf("--unchecked %s: expected a stack or service that is part of %s", strings.Join(s.flags.unchecked, ","), title(&e.Group))
	}
	return nil
}

// checkMoved fails if Docker has services again under the names of a group that has moved.
func (s *session) checkMoved(ctx context.Context, e *entry, names []string) error {
	d, err := s.readDocker(ctx)
	if err != nil {
		return err
	}
	for _, g := range plan.Make(plan.Input{Docker: d}).Groups {
		if s.journal.find(g.Names) == e {
			return fmt.Errorf("%s has already moved, but service %s has since been created in Docker: remove it there, and deploy it to Skep", title(&e.Group), g.Services[0].Spec.Name)
		}
	}
	return checkNames("move", &e.Group, names)
}

// begin does everything that can fail while Docker still runs the group. Only then does it write the group
// to the journal, which lets the next phase remove the services.
func (s *session) begin(ctx context.Context, names []string) (*entry, error) {
	st, err := s.read(ctx, true)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(st.Groups, func(g plan.Group) bool { return slices.Contains(g.Names, names[0]) || g.Has(names[0]) })
	if i < 0 {
		return nil, fmt.Errorf("no stack or service %s can move from Docker: see 'skep migrate plan'", names[0])
	}
	e := &entry{Group: st.Groups[i], Round: newRound()}
	if err = s.ready(ctx, st, &e.Group, names); err != nil {
		return nil, err
	}
	if e.Answers, err = s.noteAnswers(ctx, st.Docker, &e.Group); err != nil {
		return nil, refused([]string{"cannot test which ports and connections work in Docker: " + err.Error()})
	}
	for _, service := range e.Services {
		if st.values.Logins[service.ID] != "" {
			e.Logins = append(e.Logins, service.Spec.Name)
		}
	}
	s.journal.Moves = append(s.journal.Moves, e)
	return e, s.enter(ctx, e, stopping)
}

// ready refuses a group that cannot move, and otherwise copies its objects, images and volumes.
func (s *session) ready(ctx context.Context, st *state, g *plan.Group, names []string) error {
	if err := checkNames("move", g, names); err != nil {
		return err
	}
	if err := refused(slices.Concat(st.Refusals, g.Refusals)); err != nil {
		return err
	}
	notes := slices.Clone(g.Notes)
	for _, service := range g.Staying(st.Docker) {
		notes = append(notes, "service "+service.Spec.Name+" stays in Docker, because creating it would run it again. The next deployment runs it in Skep")
	}
	s.showFindings(plan.Findings{Notes: notes})
	if err := s.copyObjects(ctx, st); err != nil {
		return err
	}
	if err := s.prepareGroup(ctx, st, g); err != nil {
		return err
	}
	return s.checkUnchanged(ctx, g)
}

// checkUnchanged fails if a service has another spec, or its volume another node, since the plan.
// The first copy may have taken hours.
func (s *swarms) checkUnchanged(ctx context.Context, g *plan.Group) error {
	d, err := s.readDocker(ctx)
	if err != nil {
		return err
	}
	same := func(was, now plan.Service) bool { return was.ID == now.ID }
	for _, now := range plan.Make(plan.Input{Docker: d}).Groups {
		if slices.EqualFunc(g.Services, now.Services, same) && g.Changed(d) == "" {
			return nil
		}
	}
	return refused([]string{title(g) + " has changed in Docker during the copy: run this command again"})
}

// stop removes the services from Docker, and makes the last copy once no container can write any more.
func (s *session) stop(ctx context.Context, st *state, e *entry) error {
	// A resumed move may find a service that was updated meanwhile. Removing it would lose that update,
	// because the journal has the former spec.
	if name := e.Changed(st.Docker); name != "" {
		return fmt.Errorf("the spec or node of service %s has changed in Docker since this move started: run 'skep migrate back', and then move it again", name)
	}
	s.say("Removing the services from Docker")
	if err := s.removeFromDocker(ctx, e); err != nil {
		return err
	}
	s.say("Waiting for Docker's containers to stop")
	if err := s.awaitStopped(ctx, st, s.docker, &e.Group); err != nil {
		return err
	}
	s.say("Copying the last changes")
	return s.eachVolume(ctx, st, &e.Group, api.MigrateStep{Action: api.MigrateCopyIn, Round: e.Round, Last: true})
}

func (s *swarms) removeFromDocker(ctx context.Context, e *entry) error {
	for _, service := range e.Services {
		if err := s.docker.remove(ctx, service.ID); err != nil {
			return err
		}
	}
	return nil
}

// place renames the last copies into local volumes of the nodes, and makes them swarm volumes.
func (s *session) place(ctx context.Context, st *state, e *entry) error {
	s.say("Creating Skep's volumes from the copies")
	// If somebody has deployed the services to Docker again, the copies are outdated.
	if err := s.docker.checkAbsent(ctx, &e.Group); err != nil {
		return err
	}
	if err := s.eachVolume(ctx, st, &e.Group, api.MigrateStep{Action: api.MigratePlace, Round: e.Round}); err != nil {
		return err
	}
	for _, v := range e.Volumes {
		if err := s.adopt(ctx, v, st.Skep.Machines[v.Node].Node.ID); err != nil {
			return fmt.Errorf("adopt volume %s: %w", v.Name, err)
		}
	}
	return nil
}

// adopt makes the local volume on a node a swarm volume.
func (s *swarms) adopt(ctx context.Context, v plan.Volume, node string) error {
	list, err := s.skep.volumes(ctx)
	if err != nil {
		return err
	}
	if v.PerNode {
		return nil // each node keeps its own data, in a local volume
	}
	if slices.ContainsFunc(list, func(o api.Volume) bool { return o.Name == v.Name && o.HomeID == node }) {
		return nil // an interrupted command has adopted it
	}
	req := api.AdoptRequest{Node: node}
	if v.Shared {
		req.Options = map[string]string{"shared": "true"}
	}
	return apiclient.Post(ctx, s.skep, "/skep/volumes/"+v.Name+"/adopt", req, nil)
}

// start creates the services in Skep, and checks them. Their failure is an [unprovenError].
func (s *session) start(ctx context.Context, st *state, e *entry) error {
	s.say("Creating the services in Skep")
	// The command may have been resumed much later, and both sides must never run the group at once.
	if err := s.awaitStopped(ctx, st, s.docker, &e.Group); err != nil {
		return err
	}
	specs, err := s.specs(ctx, st, &e.Group)
	if err != nil {
		return err
	}
	if err = s.create(ctx, st, e, s.skep, specs); err == nil {
		err = s.prove(ctx, st.Docker, e)
	}
	if err != nil {
		return unprovenError{err}
	}
	return nil
}

// create creates those services of an entry that an engine lacks, and waits until all run.
func (s *swarms) create(ctx context.Context, st *state, e *entry, in engine, specs []swarm.ServiceSpec) error {
	there, err := in.services(ctx)
	if err != nil {
		return err
	}
	for i, spec := range specs {
		if _, ok := there[spec.Name]; ok {
			continue
		}
		login := st.values.Logins[e.Services[i].ID]
		if login == "" && slices.Contains(e.Logins, spec.Name) {
			s.say("  Docker no longer has the registry login of %s: set it with 'docker service update --with-registry-auth'", spec.Name)
		}
		created, err := in.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec, EncodedRegistryAuth: login})
		if err != nil {
			return fmt.Errorf("create service %s: %w", spec.Name, err)
		}
		if len(created.Warnings) > 0 {
			s.say("  %s", strings.Join(created.Warnings, "; "))
		}
	}
	s.say("Waiting for the tasks to run in %s", in.name)
	return s.await(ctx, func(ctx context.Context) (string, error) { return in.lagging(ctx, &e.Group) })
}
