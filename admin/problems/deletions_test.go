package problems_test

import (
	"strings"
	"testing"

	"skep/admin/api"
	"skep/admin/problems"
)

func TestDisks_ReportDeletionsByWhatTheyCost(t *testing.T) {
	cache := problems.Deletion{Deletion: api.Deletion{What: "build cache", Count: 9}}
	layers := problems.Deletion{Deletion: api.Deletion{What: "layer", Count: 2, Names: []string{"web"}}, Problem: problems.TaskFilesDeleted}
	states := problems.Deletion{Deletion: api.Deletion{What: "state", Count: 1, Names: []string{"db"}}, Problem: problems.EarlierStatesDeleted}
	for name, tt := range map[string]struct {
		disk     problems.Disk
		severity problems.Severity // empty for no problem
		says     string
	}{
		"routine":        {disk: problems.Disk{Deleted: []problems.Deletion{cache}}},
		"finished tasks": {disk: problems.Disk{Deleted: []problems.Deletion{layers, cache}}, severity: problems.Info, says: "layer (2, of web); build cache (9)"},
		"earlier states": {disk: problems.Disk{Deleted: []problems.Deletion{states, states}}, severity: problems.Warning, says: "state (1, of db)"},
		"still short":    {disk: problems.Disk{Short: true, Deleted: []problems.Deletion{cache}}, severity: problems.Warning, says: "build cache (9)"},
		"enough inodes":  {disk: problems.Disk{Files: 1000, FreeFiles: 100}},
		"few inodes":     {disk: problems.Disk{Files: 1000, FreeFiles: 99}, severity: problems.Warning, says: "has 99 of 1000 inodes left"},
		"stopped containers": {
			disk:     problems.Disk{Short: true, Stopped: []problems.StoppedContainer{{Name: "mine", Bytes: 5 << 20, Files: 7}}},
			severity: problems.Warning, says: "mine (5 MB in 7 files)",
		},
	} {
		d := tt.disk
		d.Path, d.Main, d.Size, d.Free = "/data", true, 100<<30, 2300<<20
		var found []problems.Problem
		for _, p := range problems.OfDisks(problems.Facts{}, []problems.Disk{d}) {
			if strings.Contains(p.What, "disk") {
				found = append(found, p)
			}
		}
		if tt.severity == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || found[0].Severity != tt.severity || !strings.Contains(found[0].What+strings.Join(found[0].Details, " "), tt.says) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
