package folders

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/labelspec"
)

// A new volume must get its first files before any task mounts it. The files go to the volume's home, the node that
// keeps its data, and the swarm can choose that node only when it knows all services that mount the volume. The
// client therefore takes a new volume through these steps, and its tasks wait until the last:
//
//   - declared: [Plan.Send] has created the volume. It gets no home yet.
//   - placed: all services are deployed, so the swarm chooses the home.
//   - copying: the volume may have a part of its files.
//   - done: tasks may start.
//
// If the command is interrupted, the next deployment takes the steps again.

const (
	// patience is how long a volume may take to get its home. It exceeds the 30 s that the swarm waits for an absent
	// node.
	patience = 45 * time.Second
	poll     = 200 * time.Millisecond
)

// Fill gives the new volumes their files, and lets their tasks start. The swarm must have all
// services by now, because they decide where the volumes are.
func (p *Plan) Fill(ctx context.Context, out command.Streams) error {
	unfilled := slices.DeleteFunc(slices.Clone(p.volumes), func(v *volume) bool { return v.filled || v.local })
	for _, v := range unfilled {
		if err := p.step(ctx, v.name, labelspec.FillPlaced); err != nil {
			return p.unfinished(v, err)
		}
	}
	// A named volume starts empty. It has only waited for all of its services to be deployed.
	for _, v := range p.named {
		if !v.unfinished {
			continue
		}
		if err := p.step(ctx, v.name, labelspec.FillDone); err != nil {
			return fmt.Errorf("the stack is deployed, but the tasks of volume %s wait until you deploy it again: %w", v.name, err)
		}
	}
	for _, v := range unfilled {
		if err := p.fill(ctx, v, out); err != nil {
			return p.unfinished(v, err)
		}
	}
	p.followConstraints(ctx, out)
	return nil
}

func (p *Plan) unfinished(v *volume, err error) error {
	return fmt.Errorf("the stack is deployed, but its tasks wait until you deploy it again, because %s is not copied to volume %s: %w", p.key(v.source), v.name, err)
}

func route(volume string) string { return "/skep/volumes/" + url.PathEscape(volume) }

// step tells the swarm that a volume has reached a step of its fill.
func (p *Plan) step(ctx context.Context, volume, step string) error {
	return apiclient.Post(ctx, p.client, route(volume)+"/fill", api.FillRequest{Step: step}, nil)
}

// fill copies the first files into one volume, from this machine or from a node's folder, and lets its tasks start.
func (p *Plan) fill(ctx context.Context, v *volume, out command.Streams) error {
	if v.from != nil {
		return taker{p}.take(ctx, v, out)
	}
	here, err := look(v.source)
	if err != nil {
		return err
	}
	// Even an empty folder is copied, for its owner and mode. That is skipped if the folder is missing and
	// the new volume is already like the one that dockerd would create, or if the user may not write to volumes.
	emptyFolder := v.size.entries == 1 && !v.file
	defaultsFit := !here.exists && !v.exists && ownersCount
	nothingToCopy := emptyFolder && (defaultsFit || p.swarm.restricted)
	// The node puts the version of the first task into an empty volume, which needs no admin.
	filledByNode := p.swarm.restricted && v.comparison == arrives
	if nothingToCopy || filledByNode {
		return p.step(ctx, v.name, labelspec.FillDone)
	}
	// Without a task the volume gets no home, so there is nowhere to copy the files to.
	if !slices.ContainsFunc(p.mounts, func(m *mount) bool { return p.uses(m, v) && hasTasks(m) }) {
		fmt.Fprintf(out.Err(), "Warning: volume %s is filled when a service with replicas mounts it: deploy the stack again then\n", v.name)
		return nil
	}
	home, err := p.awaitHome(ctx, v)
	if err != nil {
		return err
	}
	if err = p.step(ctx, v.name, labelspec.FillCopying); err != nil {
		return err
	}
	if v.size.files > 0 {
		fmt.Fprintln(out.Out(), apiclient.Printable(fmt.Sprintf("Copying %s to volume %s on %s", p.key(v.source), v.name, home)))
	}
	content := p.contentOf(v).reader()
	progress := apiclient.NewProgress(out, "Sent", v.size.bytes)
	defer content.Close()
	filled, err := apiclient.VolumeFiles{APIClient: p.client}.Fill(ctx, v.name, progress.Reader(content))
	progress.End()
	if err != nil {
		return err
	}
	if !filled {
		fmt.Fprintf(out.Err(), "Warning: volume %s has data already, so nothing was copied to it\n", v.name)
	}
	return p.step(ctx, v.name, labelspec.FillDone)
}

func hasTasks(m *mount) bool {
	return m.service.Deploy.Replicas == nil || *m.service.Deploy.Replicas > 0
}

// awaitHome waits until a volume has a home that is up and has made its directory, and returns that node's name.
func (p *Plan) awaitHome(ctx context.Context, v *volume) (string, error) {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; {
		var view api.Volume
		if err := apiclient.Get(ctx, p.client, route(v.name), &view); err != nil {
			return "", err
		}
		switch {
		case view.Error != "":
			return "", fmt.Errorf("%s: see skep status", apiclient.Printable(view.Error))
		case view.Home != "" && view.Origin == "" && view.HomeUp:
			return view.Home, nil
		case time.Now().After(deadline):
			return "", fmt.Errorf("no node has it after %v: %s", patience, apiclient.Printable(p.whyWaiting(ctx, v)))
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-tick.C:
		}
	}
}

// whyWaiting returns the scheduler's reason for not placing a task that mounts the volume.
func (p *Plan) whyWaiting(ctx context.Context, v *volume) (why string) {
	for _, m := range p.mounts {
		if m.volume != v {
			continue
		}
		filter := client.Filters{}.Add("service", p.Name+"_"+m.service.Name)
		tasks, _ := p.client.TaskList(ctx, client.TaskListOptions{Filters: filter}) // after an error, the result points to skep status
		for _, t := range tasks.Items {
			if t.NodeID == "" {
				why = cmp.Or(why, t.Status.Err)
			}
		}
	}
	return cmp.Or(why, "see skep status")
}

// reader returns the archive as a tar. The caller closes it.
func (a archive) reader() io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(a.write(w)) }()
	return r
}
