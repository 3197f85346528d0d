package swarmbackup

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/opencontainers/go-digest"

	"skep/exec/restic"
	"skep/pki/backup"
	"skep/store/backupspec"
)

// ImageStore is the store of this node's images.
type ImageStore interface {
	// Name gives an image its names. It fails if the node does not have the image.
	Name(ctx context.Context, image digest.Digest, names []string) error
	Import(ctx context.Context, archive io.Reader, image digest.Digest, names []string) error
}

// LoadImages is the part of a restore that brings back the images which were saved with the swarm's state, because no
// registry has them. data describes the backup target. A failure for one image does not stop the others; the result
// says of each whether this node has it now.
func (t Targets) LoadImages(ctx context.Context, data []byte, images []backup.Image, progress func(backup.Step)) (outcomes []backup.Outcome) {
	if len(images) == 0 {
		return nil
	}
	var stored []restic.Snapshot
	repo, repoErr := openToRead(ctx, data, backupspec.ImageRepository)
	if repoErr == nil {
		defer repo.Close()
		stored, repoErr = repo.Snapshots(ctx)
	}
	for _, image := range images {
		err := t.Images.Name(ctx, digest.Digest(image.Digest), image.Names)
		switch s, has := newestOf(stored, image.Digest); {
		case err == nil: // An earlier attempt has loaded it.
		case repoErr != nil:
			err = repoErr
		case !has:
			err = errors.New("the backup stopped before this image was saved")
		default:
			err = t.loadImage(ctx, repo, s, image, progress)
		}
		outcome := backup.Outcome{Kind: "image", Name: image.String(), Back: true}
		if err != nil {
			outcome.Back = false
			outcome.Failed = true
			outcome.Detail = err.Error()
			outcome.Command = "skep restore --images-only --from FILE  # tries again"
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes
}

func (t Targets) loadImage(ctx context.Context, repo *restic.Repository, s restic.Snapshot, image backup.Image, progress func(backup.Step)) error {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	counted := &meter{to: w, step: backup.Step{Image: image.String(), Total: s.Size}, report: progress}
	var reading sync.WaitGroup
	reading.Go(func() { w.CloseWithError(repo.ReadStream(ctx, s.ID, counted)) })
	err := t.Images.Import(ctx, r, digest.Digest(image.Digest), image.Names)
	cancel()
	_ = r.Close()
	reading.Wait()
	return err
}

// meter passes writes on, and reports their total as the progress of a restore.
type meter struct {
	to     io.Writer
	step   backup.Step
	report func(backup.Step)
}

func (m *meter) Write(p []byte) (int, error) {
	n, err := m.to.Write(p)
	m.step.Done += int64(n)
	m.report(m.step)
	return n, err
}
