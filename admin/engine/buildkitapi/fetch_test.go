package buildkitapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestUpdateOrRefill_StartsAgainWhicheverErrorComesFirst(t *testing.T) {
	walkerClosed := fmt.Errorf("walker is closed: %w", context.Canceled)
	for name, tt := range map[string]struct {
		isEmpty, buildEnded bool
		// first is the result of the first transfer. A second one succeeds.
		first, want error
		// wantEntries is the number of files that each transfer finds.
		wantEntries []int
	}{
		"the update works":              {wantEntries: []int{1}},
		"the cause comes first":         {first: fs.ErrNotExist, wantEntries: []int{1, 0}},
		"its consequence comes first":   {first: walkerClosed, wantEntries: []int{1, 0}},
		"no earlier files are at fault": {isEmpty: true, first: fs.ErrPermission, want: fs.ErrPermission, wantEntries: []int{0}},
		"the user has ended the build":  {buildEnded: true, first: walkerClosed, want: context.Canceled, wantEntries: []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if !tt.isEmpty {
				if err := os.WriteFile(filepath.Join(dir, "earlier"), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if tt.buildEnded {
				cancel()
			}
			var found []int
			err := updateOrRefill(ctx, dir, func() error {
				entries, err := os.ReadDir(dir)
				found = append(found, len(entries))
				if len(found) == 1 {
					return errors.Join(err, tt.first)
				}
				return err
			})
			if !errors.Is(err, tt.want) || !slices.Equal(found, tt.wantEntries) {
				t.Errorf("got %v after transfers that found %v files; want %v after %v", err, found, tt.want, tt.wantEntries)
			}
		})
	}
}
