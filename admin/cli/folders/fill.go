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

const (
	// patience is how long a volume may take to get its home. A node that is away is waited for 30 s.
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

func (p *Plan) step(ctx context.Context, volume, step string) error {
	return apiclient.Post(ctx, p.client, route(volume)+"/fill", api.FillRequest{Step: step}, nil)
}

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
	content, progress := p.contentOf(v).reader(), apiclient.NewProgress(out, "Sent", v.size.bytes)
	defer content.Close()
	filled, err := apiclient.VolumeFiles{APIClient: p.client}.Fill(ctx, v.name, progress.Reader(content))
	if progress.End(); err != nil {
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

// awaitHome returns the name of a volume's home, once that has its directory.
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
