package folders

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/mounts"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestAddJobInputs_ChangesWithTheFiles(t *testing.T) {
	dir := t.TempDir()
	sumAfter := func(file string) string {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		job := &types.ServiceConfig{Deploy: types.DeployConfig{Mode: "replicated-job"}}
		addJobInputs(job, []*mounts.Path{{Service: job, Source: dir, As: object.MountBind}})
		return job.Labels[labelspec.JobInputs]
	}
	if first, again, more := sumAfter("001.sql"), sumAfter("its.log"), sumAfter("002.sql"); first == "" || again != first || more == first {
		t.Errorf("first %q, again %q, with another file %q", first, again, more)
	}
}
