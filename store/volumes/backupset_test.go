package volumes_test

import (
	"testing"

	"skep/store/object"
	"skep/store/volumes"
)

func TestSharedBackup_IsTheSameInstantForBothVolumes(t *testing.T) {
	type list = []object.Backup
	for name, c := range map[string]struct {
		table, log list
		// want is 0 if the volumes share no instant.
		want int64
	}{
		"both are complete":       {table: list{{Taken: 1}, {Taken: 2}}, log: list{{Taken: 1}, {Taken: 2}}, want: 2},
		"the log's newest failed": {table: list{{Taken: 1}, {Taken: 2}}, log: list{{Taken: 1}}, want: 1},
		"each has failed once":    {table: list{{Taken: 1}, {Taken: 2}}, log: list{{Taken: 1}, {Taken: 3}}, want: 1},
		"the log's is damaged":    {table: list{{Taken: 1}, {Taken: 2}}, log: list{{Taken: 1}, {Taken: 2, Flaw: object.FlawDamaged}}, want: 1},
		"the log's has shrunk":    {table: list{{Taken: 1}, {Taken: 2}}, log: list{{Taken: 1}, {Taken: 2, Flaw: object.FlawShrunk}}, want: 1},
		"made one by one":         {table: list{{Taken: 1}, {Taken: 3}}, log: list{{Taken: 2}, {Taken: 4}}},
		"the log has none":        {table: list{{Taken: 1}}},
	} {
		chosen := func(own, other list) int64 {
			if i := volumes.SharedBackup(own, []list{other}); i >= 0 {
				return own[i].Taken
			}
			return 0
		}
		if table, log := chosen(c.table, c.log), chosen(c.log, c.table); table != c.want || log != c.want {
			t.Errorf("%s: the table gets %d and the log %d, want %d", name, table, log, c.want)
		}
	}
}
