package buildkitapi

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/opencontainers/go-digest"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/exec/buildspec"
)

// transferInterval is the time between two updates of a transfer.
const transferInterval = 100 * time.Millisecond

// progress translates the events of the node's builder into BuildKit's status updates, which buildx displays.
// BuildKit shows a build as "vertexes", each a heading with its log and progress bars. progress makes one for each
// step of the Dockerfile, one for each transfer of files, and one for saving the image.
type progress struct {
	build *build
	// gone is closed if nobody waits for the build any more.
	gone <-chan struct{}

	mu sync.Mutex
	// vertexes counts the vertexes so far, to give each a unique digest.
	vertexes int
	// step is the vertex of the step that runs, or nil.
	step *control.Vertex
	// pulls are the layers that the step pulls, by their IDs.
	pulls map[string]*control.VertexStatus
}

func newProgress(b *build, gone <-chan struct{}) *progress {
	return &progress{build: b, gone: gone, pulls: map[string]*control.VertexStatus{}}
}

// send queues an update for the client, and blocks while the queue is full. It copies the update, because the
// vertexes in it are changed later.
func (p *progress) send(update *control.StatusResponse) {
	select {
	case p.build.updates <- update.CloneVT():
	case <-p.build.ended:
	case <-p.gone:
	}
}

// begin shows a new vertex. The caller holds mu.
func (p *progress) begin(name string) *control.Vertex {
	p.vertexes++
	v := &control.Vertex{Digest: digest.FromString(fmt.Sprint(p.build.ref, " ", p.vertexes)).String(), Name: valid(name), Started: timestamppb.Now()}
	p.send(&control.StatusResponse{Vertexes: []*control.Vertex{v}})
	return v
}

func (p *progress) end(v *control.Vertex, err error) {
	v.Completed = timestamppb.Now()
	if err != nil {
		v.Error = valid(err.Error())
	}
	p.send(&control.StatusResponse{Vertexes: []*control.Vertex{v}})
}

// valid replaces the bytes that are not UTF-8, which protobuf refuses in a string.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// event shows an event of the builder.
func (p *progress) event(e buildspec.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e.Kind {
	case buildspec.StepBegan:
		p.closeStep(nil) // ONBUILD can make one stage wait for another
		p.step = p.begin(fmt.Sprintf("[%d/%d] %s", e.Step, e.Steps, e.Text))
	case buildspec.StepCached:
		if p.step != nil {
			p.step.Cached = true
		}
	case buildspec.StepEnded:
		p.closeStep(nil)
	case buildspec.Stdout:
		p.log(1, e.Text)
	case buildspec.Stderr:
		p.log(2, e.Text)
	case buildspec.TriggerBegan:
		p.log(1, "ONBUILD "+e.Text+"\n")
	case buildspec.Pulling:
		p.pull(e.Pull)
	case buildspec.Warning, buildspec.ContainerWarning:
		p.send(&control.StatusResponse{Warnings: []*control.VertexWarning{{Vertex: p.step.GetDigest(), Level: 1, Short: []byte(e.Text)}}})
	case buildspec.ContainerMade, buildspec.ContainerRemoved: // buildx does not show the containers of steps
	}
}

// endStep ends the step that runs, if there is one.
func (p *progress) endStep(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeStep(err)
}

// closeStep is endStep for a caller that holds mu.
func (p *progress) closeStep(err error) {
	if p.step == nil {
		return
	}
	for _, layer := range p.pulls {
		layer.Completed = timestamppb.Now()
		p.send(&control.StatusResponse{Statuses: []*control.VertexStatus{layer}})
	}
	p.end(p.step, err)
	p.step = nil
	clear(p.pulls)
}

// log adds output to the running step. stream is 1 for stdout, and 2 for stderr.
func (p *progress) log(stream int64, text string) {
	if p.step != nil {
		p.send(&control.StatusResponse{Logs: []*control.VertexLog{{Vertex: p.step.GetDigest(), Timestamp: timestamppb.Now(), Stream: stream, Msg: []byte(text)}}})
	}
}

// pull shows the download of a layer as a progress bar of the running step.
func (p *progress) pull(m jsonstream.Message) {
	if p.step == nil || m.ID == "" || m.Progress == nil || m.Progress.Total == 0 {
		return
	}
	if p.pulls[m.ID] == nil {
		p.pulls[m.ID] = &control.VertexStatus{ID: "pulling " + m.ID, Vertex: p.step.GetDigest(), Started: timestamppb.Now()}
	}
	layer := p.pulls[m.ID]
	layer.Current, layer.Total, layer.Timestamp = m.Progress.Current, m.Progress.Total, timestamppb.Now()
	p.send(&control.StatusResponse{Statuses: []*control.VertexStatus{layer}})
}

// transfer shows files that come from the client. count takes the bytes so far, and is not called after end.
func (p *progress) transfer(f buildspec.Fetch) (count func(bytes int, last bool), end func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.begin(transferName(f))
	s := &control.VertexStatus{ID: valid("transferring " + f.Folder + ":"), Vertex: v.GetDigest(), Started: v.GetStarted(), Timestamp: v.GetStarted()}
	count = func(bytes int, last bool) {
		if !last && time.Since(s.GetTimestamp().AsTime()) < transferInterval {
			return
		}
		s.Current, s.Timestamp = int64(bytes), timestamppb.Now()
		if last {
			s.Completed = s.GetTimestamp()
		}
		p.send(&control.StatusResponse{Statuses: []*control.VertexStatus{s}})
	}
	return count, func(err error) { p.end(v, err) }
}

// transferName returns the heading that BuildKit gives to the same transfer.
func transferName(f buildspec.Fetch) string {
	name := "[context " + f.Folder + "] load "
	switch f.Folder {
	case "dockerfile":
		return "[internal] load build definition from " + f.Paths[0]
	case "context":
		name = "[internal] load "
	}
	if slices.Equal(f.Paths, []string{".dockerignore"}) {
		return name + f.Paths[0]
	}
	return name + "build context"
}

// saved shows that the image was saved. It uses BuildKit's wording, because scripts search that for the image's ID.
func (p *progress) saved(id string, tags []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.begin("exporting to image")
	lines := []string{"writing image " + id}
	for _, tag := range tags {
		lines = append(lines, "naming to "+tag)
	}
	update := &control.StatusResponse{}
	for _, line := range lines {
		now := timestamppb.Now()
		update.Statuses = append(update.Statuses, &control.VertexStatus{ID: line, Vertex: v.GetDigest(), Timestamp: now, Started: now, Completed: now})
	}
	p.send(update)
	p.end(v, nil)
}
