package folders

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/mounts"
	"skep/store/labelspec"
	"skep/store/object"
)

const (
	// Files up to maxSummedFile count by their content, larger ones by size and time.
	maxSummedFile = 1 << 20
	// maxSummed limits how many files and directories of one mount are visited.
	maxSummed = 10000
)

// addJobInputs makes a job run again when its input files change, such as the scripts of a database migration.
//
// The swarm runs a job again only if its spec changes, and the content of a bind mount is not in the spec. So the
// job gets a label with a hash of the local copies of the project's paths that it mounts from a node. A job with a
// schedule needs none.
func addJobInputs(s *types.ServiceConfig, paths []*mounts.Path) {
	if !strings.HasSuffix(s.Deploy.Mode, "-job") || s.Deploy.Labels[labelspec.Cron] != "" {
		return
	}
	sum, files := sha256.New(), 0
	for _, m := range paths {
		if m.Service != s || m.As != object.MountBind {
			continue
		}
		// Where the job may write, its own output must not make it run again. Only scripts count there.
		isInput := func(path string) bool {
			return m.ReadOnly || strings.HasSuffix(path, ".sql") || strings.HasSuffix(path, ".sh")
		}
		summed, err := sumFiles(sum, m.Source, isInput)
		if err != nil {
			return // the plan then warns that it cannot see into the mount
		}
		files += summed
	}
	if files > 0 {
		mounts.SetLabel(s, labelspec.JobInputs, fmt.Sprintf("%.8x", sum.Sum(nil)))
	}
}

// sumFiles writes the names and contents of the input files at or below source to w, and returns their number.
func sumFiles(w io.Writer, source string, isInput func(path string) bool) (files int, err error) {
	if source, err = filepath.EvalSymlinks(source); err != nil {
		return 0, err
	}
	count := 0
	err = filepath.WalkDir(source, func(path string, d fs.DirEntry, err error) error {
		count++
		switch {
		case err != nil:
			return err
		case count > maxSummed:
			return errors.New("too many files")
		case d.IsDir() && d.Name() == ".git":
			return filepath.SkipDir
		case !d.Type().IsRegular(), !isInput(path):
			return nil
		}
		files++
		info, err := d.Info()
		if err != nil {
			return err
		}
		content := []byte(info.ModTime().UTC().String())
		if info.Size() <= maxSummedFile {
			content, err = os.ReadFile(path)
		}
		_, _ = fmt.Fprintf(w, "%q %d %q\n", mounts.Below(path, source), info.Size(), content) // writing to a hash cannot fail
		return err
	})
	return files, err
}
