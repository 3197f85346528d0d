package volumes_test

import (
	"testing"
	"time"

	"skep/store/object"
	"skep/store/volumes"
)

func TestNoteHistory_TellsALossFromRetention(t *testing.T) {
	backup := func(id string, taken, proved int64, flaw object.BackupFlaw) object.Backup {
		return object.Backup{ID: id, Series: "id", Taken: taken, Proved: proved, Flaw: flaw}
	}
	oldest, proved, last, newer := backup("oldest", 1, 1, ""), backup("proved", 2, 2, ""), backup("last", 3, 0, ""), backup("newer", 4, 0, "")
	for name, c := range map[string]struct {
		has        volumes.History
		flaw       object.BackupFlaw
		gone       bool
		wantProved string
	}{
		"all is there":                    {has: volumes.History{proved, last}, wantProved: "proved"},
		"a node of an earlier version":    {has: volumes.History{{ID: "proved"}, {ID: "last"}}, wantProved: "proved"},
		"emptied":                         {gone: true},
		"emptied after damage":            {flaw: object.FlawDamaged, gone: true},
		"emptied, and a reply was lost":   {has: volumes.History{newer}, gone: true},
		"only another volume's":           {has: volumes.History{{ID: "other", Series: "other", Taken: 9, Proved: 9}}, gone: true},
		"set back":                        {has: volumes.History{oldest}, gone: true, wantProved: "oldest"},
		"retention after a lost reply":    {has: volumes.History{proved, newer}, wantProved: "proved"},
		"a record that was restored":      {has: volumes.History{backup("later", 9, 9, "")}, wantProved: "later"},
		"the damaged last one is removed": {has: volumes.History{proved}, flaw: object.FlawDamaged, wantProved: "proved"},
		"the loss was accepted":           {flaw: object.FlawGone},
		"the proved one is damaged":       {has: volumes.History{oldest, backup("proved", 2, 0, object.FlawDamaged), last}, wantProved: "oldest"},
	} {
		v := &object.Volume{ID: "id", Options: optionsOf("backup=b;keep=1")}
		v.Backup = object.BackupStatus{Last: new(backup("last", 3, 0, c.flaw)), Proved: new(proved)}
		volumes.NoteHistory(v, object.Copy(v).Backup, c.has, time.Now())
		var got string
		if v.Backup.Proved != nil {
			got = v.Backup.Proved.ID
		}
		if (v.Backup.Gone != nil) != c.gone || got != c.wantProved {
			t.Errorf("%s: gone is %+v, and proved is %q", name, v.Backup.Gone, got)
		}
	}
}
