package folders

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/store/labelspec"
	"skep/store/object"
)

// A new volume must get its first files before any task mounts it. The files go to the volume's home, and the swarm
// can choose that node only when it knows all services that mount the volume. The client therefore takes a new volume
// through these steps, and no task starts with it until the last:
//
//   - declared: the volume is created. It gets no home yet.
//   - placed: the swarm chooses the home, for the services that the client shows it.
//   - copying: the volume may have a part of its files.
//   - done: tasks may start.
//
// All of that precedes the release. If the command is interrupted, the next deploy takes the steps again.

const (
	// patience is how long a volume may take to get its home. It exceeds the 30 s that the swarm waits for an absent
	// node.
	patience = 45 * time.Second
	poll     = 200 * time.Millisecond
)

// unfilled returns the volumes that are filled before the release or, with late, after it has sent all services. A
// node's folder can be copied only once its writers have ended.
// A named volume starts empty, so its value is nil.
func (p *Plan) unfilled(late bool) map[string]*volume {
	all := map[string]*volume{}
	for _, v := range p.volumes {
		if !v.Filled {
			all[v.Name] = v
		}
	}
	for _, v := range p.mounts.Named {
		if v.IsNew() || v.IsUnfinished() {
			all[v.Name] = nil
		}
	}
	maps.DeleteFunc(all, func(_ string, v *volume) bool {
		mustWait := v != nil && v.From != nil
		return mustWait != late
	})
	return all
}

// Awaited returns the names of the volumes whose tasks wait for [Plan.Finish].
func (p *Plan) Awaited() []string { return slices.Sorted(maps.Keys(p.unfilled(true))) }

// Pending reports whether some tasks cannot start until [Plan.Finish] has run. The release must then send all
// services without waiting for any of them to run.
func (p *Plan) Pending() bool { return len(p.unfilled(true)) > 0 }

// Finish does what has to wait until the swarm has all services. For most deploys that is nothing.
func (p *Plan) Finish(ctx context.Context, out command.Streams) error {
	if err := (filler{client: p.client, swarm: p.swarm, out: out}).fillAll(ctx, p.unfilled(true)); err != nil {
		return fmt.Errorf("the stack is deployed, but its tasks wait until you deploy it again: %w", err)
	}
	return nil
}

// demands returns the services with mounts, as far as they decide on which nodes they can run.
func demands(ctx context.Context, c client.APIClient, s *mounts.Swarm, specs []swarm.ServiceSpec) (list []swarm.ServiceSpec) {
	mixed := slices.ContainsFunc(s.Nodes, func(n *mounts.Node) bool { return n.Architecture() != s.Nodes[0].Architecture() })
	for _, spec := range object.Copy(specs) {
		whole := spec.TaskTemplate.ContainerSpec
		if len(whole.Mounts) == 0 {
			continue
		}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: whole.Image, Labels: whole.Labels, Mounts: whole.Mounts}
		if mixed {
			if found, err := c.DistributionInspect(ctx, whole.Image, client.DistributionInspectOptions{}); err == nil {
				api.SetPlatforms(&spec, found.DistributionInspect)
			}
		}
		list = append(list, spec)
	}
	return list
}

// filler gives new volumes their first files.
type filler struct {
	client client.APIClient
	swarm  *mounts.Swarm
	out    command.Streams
	// specs are the services that the swarm is about to get. They are nil once it has them.
	specs []swarm.ServiceSpec
}

func route(volume string) string { return "/skep/volumes/" + url.PathEscape(volume) }

// step tells the swarm that a volume has reached a step of its fill.
func (f filler) step(ctx context.Context, volume, step string) error {
	return apiclient.Post(ctx, f.client, route(volume)+"/fill", api.FillRequest{Step: step, Services: f.specs}, nil)
}

// fillAll first takes all volumes beyond "declared", because those of one task get their home together.
func (f filler) fillAll(ctx context.Context, all map[string]*volume) error {
	var copies []*volume
	for _, name := range slices.Sorted(maps.Keys(all)) {
		step := labelspec.FillDone
		if v := all[name]; v != nil && f.mustCopy(v) {
			step = labelspec.FillPlaced
			copies = append(copies, v)
		}
		if err := f.step(ctx, name, step); err != nil {
			return err
		}
	}
	for _, v := range copies {
		fill := f.upload
		if v.From != nil {
			fill = f.take
		}
		if err := fill(ctx, v); err != nil {
			return fmt.Errorf("%s is not copied to volume %s: %w", v.Key, v.Name, err)
		}
	}
	return nil
}

// mustCopy reports whether the client has to copy something into a new volume.
func (f filler) mustCopy(v *volume) bool {
	if f.swarm.Restricted { // the node puts the version of the first task into the empty volume
		return false
	}
	// Even an empty folder is copied, for its owner and mode, unless the volume is what dockerd would create.
	here, _ := look(v.Source) // the copy reports an error
	isAsMissing := v.size.entries == 1 && !here.Exists && !v.Exists && ownersCount
	return !isAsMissing
}

// upload copies the folder of this machine into its volume.
func (f filler) upload(ctx context.Context, v *volume) error {
	if f.specs == nil && !v.hasTasks() {
		fmt.Fprintf(f.out.Err(), "Warning: volume %s gets its files only when a service with at least one replica mounts it: deploy the stack again at that point\n", v.Name)
		return nil
	}
	home, err := f.awaitHome(ctx, v)
	if err != nil {
		return err
	}
	if err = f.step(ctx, v.Name, labelspec.FillCopying); err != nil {
		return err
	}
	if v.size.files > 0 {
		fmt.Fprintln(f.out.Out(), apiclient.Printable(fmt.Sprintf("Copying %s to volume %s on %s", v.Key, v.Name, home)))
	}
	const tarOverhead = 768 // a header, and on average half a block of padding
	content := v.content.reader()
	progress := apiclient.NewProgress(f.out, "Sent", v.size.bytes+tarOverhead*int64(v.size.entries))
	defer content.Close()
	filled, err := apiclient.VolumeFiles{APIClient: f.client}.Fill(ctx, v.Name, progress.Reader(content))
	progress.End()
	if err == nil && filled && v.partial { // the node cannot know which of the files make up the version
		err = v.record(ctx, homeAsker(f.client, f.swarm), time.Now())
	}
	if err != nil {
		return err
	}
	if !filled {
		fmt.Fprintf(f.out.Err(), "Warning: volume %s has data already, so nothing was copied to it\n", v.Name)
	}
	return f.step(ctx, v.Name, labelspec.FillDone)
}

// awaitHome waits until a volume has a home that is up and has made its directory, and returns that node's name.
func (f filler) awaitHome(ctx context.Context, v *volume) (string, error) {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; {
		var view api.Volume
		if err := apiclient.Get(ctx, f.client, route(v.Name), &view); err != nil {
			return "", err
		}
		switch {
		case view.Error != "":
			return "", fmt.Errorf("%s: see 'skep status'", apiclient.Printable(view.Error))
		case view.Home != "" && view.Origin == "" && view.HomeUp:
			return view.Home, nil
		case time.Now().After(deadline):
			return "", fmt.Errorf("the volume is still not available on any node after %v: %s", patience, apiclient.Printable(f.whyWaiting(ctx, v)))
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-tick.C:
		}
	}
}

// whyWaiting returns the scheduler's reason for not placing a task that mounts the volume.
func (f filler) whyWaiting(ctx context.Context, v *volume) (why string) {
	for _, m := range v.Mounts {
		filter := client.Filters{}.Add("service", f.swarm.NameOf(m.Service))
		tasks, _ := f.client.TaskList(ctx, client.TaskListOptions{Filters: filter}) // after an error, the result points to skep status
		for _, t := range tasks.Items {
			if t.NodeID == "" {
				why = cmp.Or(why, t.Status.Err)
			}
		}
	}
	return cmp.Or(why, "see 'skep status'")
}

// reader returns the archive as a tar. The caller closes it.
func (a archive) reader() io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(a.write(w)) }()
	return r
}
