package engine_test

import (
	"strings"
	"testing"

	"skep/admin"
	"skep/store/object"
)

// withBackups returns a swarm whose service db has the volume pg on wrk1, with a target.
func withBackups(t *testing.T, options ...string) *volumeSwarm {
	t.Helper()
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.put(withMounts("db", 1, swarmMount("pg", append(options, "backup=offsite")...)), "")
	w.settle("pg", "wrk1id")
	return w
}

// wouldRestore fails unless a restore of pg would take the backup id, and returns the answer.
func (w *volumeSwarm) wouldRestore(fields, id string) string {
	w.t.Helper()
	answer := w.do("POST /skep/volumes/pg/restore", `{"DryRun":true`+fields+`}`, "")
	if !strings.Contains(answer, `"Backup":{"ID":"`+id+`"`) {
		w.t.Fatalf("got %s, want the backup %s", answer, id)
	}
	return answer
}

func TestVolumeRestore_TakesItsOwnNewestGoodBackup(t *testing.T) {
	w := withBackups(t)
	own, staging := w.record("pg").ID, object.Backup{ID: "stag", Series: "other", Swarm: "staging", Node: "s1"}
	w.backups = []object.Backup{staging}
	w.do("POST /skep/volumes/pg/restore", `{}`, "another swarm (staging, on s1)")
	w.wouldRestore(`,"From":"offsite"`, "stag")
	w.backups = []object.Backup{{ID: "third", Series: "third"}, staging}
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite"}`, "--snapshot stag")

	w.backups = []object.Backup{{ID: "good", Series: own}, {ID: "tiny", Series: own, Flaw: object.FlawShrunk}, staging}
	if answer := w.wouldRestore("", "good"); !strings.Contains(answer, `"PassedOver":[{"ID":"tiny"`) {
		t.Errorf("got %s", answer)
	}
	w.wouldRestore(`,"As":"copy"`, "good")
	w.wouldRestore(`,"Snapshot":"st"`, "stag")

	// A node of the version before lists no origins.
	w.backups = []object.Backup{{ID: "good"}, {ID: "stag"}}
	w.set("pg", func(v *object.Volume) { v.Backup.Last = &object.Backup{ID: "good"} })
	w.wouldRestore("", "good")
}

func TestRestore_IsNotSentBackByAQueueThatHasEmptied(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite"), swarmMount("spool", "backup=offsite", "shrink=allow")), "")
	w.settle("pg", "wrk1id")
	w.settle("spool", "wrk1id")
	pg, spool := w.record("pg").ID, w.record("spool").ID
	w.backupsOf = map[string][]object.Backup{
		"pg":    {{ID: "pg1", Series: pg, Taken: 1}, {ID: "pg2", Series: pg, Taken: 2}},
		"spool": {{ID: "spool1", Series: spool, Taken: 1}, {ID: "spool2", Series: spool, Taken: 2, Flaw: object.FlawShrunk}},
	}
	w.wouldRestore("", "pg2")

	// Nor by one whose backups have failed for days, unless both are to be restored.
	const day = 24 * 3600 * 1e9
	w.backupsOf["pg"] = append(w.backupsOf["pg"], object.Backup{ID: "pg3", Series: pg, Taken: day}, object.Backup{ID: "pg4", Series: pg, Taken: 2 * day})
	w.wouldRestore("", "pg4")
	w.wouldRestore(`,"Together":true`, "pg2")
}

func TestRule_ARestorePicksBackupsThatBelongTogether(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite"), swarmMount("wal", "backup=offsite"), swarmMount("weekly", "backup=offsite", "schedule=0 3 * * 0")), "")
	for _, name := range []string{"pg", "wal", "weekly"} {
		w.settle(name, "wrk1id")
	}
	pg, wal := w.record("pg").ID, w.record("wal").ID
	w.backupsOf = map[string][]object.Backup{
		"pg":  {{ID: "pg1", Series: pg, Taken: 1}, {ID: "pg2", Series: pg, Taken: 2}, {ID: "pg3", Series: pg, Taken: 3}},
		"wal": {{ID: "wal1", Series: wal, Taken: 1}, {ID: "wal2", Series: wal, Taken: 2, Flaw: object.FlawDamaged}},
	}
	if answer := w.wouldRestore("", "pg1"); !strings.Contains(answer, "Backup wal1 of volume wal is from the same point in time") || !strings.Contains(answer, "skep volume restore --together pg") {
		t.Errorf("got %s", answer)
	}
	w.wouldRestore(`,"As":"copy"`, "pg1")
	w.wouldRestore(`,"Snapshot":"pg3"`, "pg3")
	w.do("POST /skep/volumes/pg/restore", `{"Together":true,"Snapshot":"pg2"}`, "volume wal has no intact backup")
	w.do("POST /skep/volumes/pg/restore", `{"Together":true,"As":"copy"}`, "cannot be combined")
	w.do("POST /skep/volumes/weekly/restore", `{"Together":true}`, "backup")

	w.loseWorker()
	if answer := w.do("GET /skep/volumes/pg/promotions?group=1", "", ""); !strings.Contains(answer, `"pg1"`) || !strings.Contains(answer, `"wal1"`) {
		t.Errorf("a promotion proposes %s", answer)
	}
	w.do("POST /skep/volumes/pg/restore", `{"Together":true}`, "")
	table, log := w.record("pg").Move, w.record("wal").Move
	if table.ID != log.ID || table.Restore.Snapshot != "pg1" || log.Restore.Snapshot != "wal1" || w.record("weekly").Move != nil {
		t.Errorf("got %+v and %+v", table, log)
	}
}

func TestVolumeRestore_DoesNotWarnOfAVolumeThatWasRestoredToTheSameInstant(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite"), swarmMount("wal", "backup=offsite")), "")
	w.settle("pg", "wrk1id")
	w.settle("wal", "wrk1id")
	pg, wal := w.record("pg").ID, w.record("wal").ID
	w.backupsOf = map[string][]object.Backup{
		"pg":  {{ID: "pg2", Series: pg, Taken: 2}},
		"wal": {{ID: "wal1", Series: wal, Taken: 1}, {ID: "wal2", Series: wal, Taken: 2}},
	}
	for separately, want := range map[string]struct{ warning, advice bool }{
		`{}`:             {warning: true, advice: true},
		`{"wal":""}`:     {warning: true},
		`{"wal":"wal1"}`: {warning: true},
		`{"wal":"wal2"}`: {},
	} {
		answer := w.wouldRestore(`,"Separately":`+separately, "pg2")
		if strings.Contains(answer, "may be inconsistent") != want.warning || strings.Contains(answer, "--together") != want.advice {
			t.Errorf("%s: got %s", separately, answer)
		}
	}
}

func TestVolumeRestore_LoadsADumpWithTheVolumesCommand(t *testing.T) {
	w := withBackups(t, "dump=pg_dumpall")
	w.backups = []object.Backup{{ID: "aa11", Series: w.record("pg").ID, Dump: true}}
	w.do("POST /skep/volumes/pg/restore", `{}`, "-o restore=COMMAND")
	w.do("POST /skep/volumes/pg/update", `{"Set":{"restore":"psql"}}`, "")
	w.loseWorker()
	w.do("POST /skep/volumes/pg/restore", `{}`, "")
	if m := w.record("pg").Move; m.Restore.Command != "psql" || m.To == "wrk1id" {
		t.Fatalf("got %+v to %s", m.Restore, m.To)
	}
}

func TestVolumeRestore_TakesNoDamagedBackupUnasked(t *testing.T) {
	w := withBackups(t)
	own := w.record("pg").ID
	w.backups = []object.Backup{{ID: "aa11", Series: own, Flaw: object.FlawRejected}, {ID: "bb22", Series: own, Flaw: object.FlawDamaged}}
	w.wouldRestore("", "aa11")
	w.backups[0].Flaw = object.FlawDamaged
	w.do("POST /skep/volumes/pg/restore", `{}`, "--snapshot bb22")
	w.wouldRestore(`,"Snapshot":"bb"`, "bb22")
}

func TestVolumeRestore_RefusesADumpThatMayGoToSeveralVolumes(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	settings := swarmMount("settings")
	settings.ReadOnly = true
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite", "dump=pg_dumpall", "restore=psql"), swarmMount("wal"), settings), "")
	w.settle("pg", "wrk1id")
	w.backups = []object.Backup{{ID: "aa11", Series: w.record("pg").ID, Dump: true}}
	w.do("POST /skep/volumes/pg/restore", `{}`, "service db also writes to volume wal,")
	if m := w.record("pg").Move; m != nil {
		t.Fatalf("got %+v", m)
	}
	w.wouldRestore(`,"As":"file"`, "aa11")
	w.do("POST /skep/volumes/pg/restore", `{"ThisVolumeOnly":true}`, "")
	if m := w.record("pg").Move; m.Restore.Command != "psql" {
		t.Fatalf("got %+v", m.Restore)
	}
}

func TestVolumeBackup_AcceptsALossOnlyIfAsked(t *testing.T) {
	w := withBackups(t)
	w.set("pg", func(v *object.Volume) { v.Backup.Gone = &object.GoneBackup{ID: "aa11"} })
	if answer := w.do("POST /skep/volumes/pg/backup", `{"Accept":true}`, ""); !strings.Contains(answer, `"Gone":{"ID":"aa11"`) {
		t.Errorf("got %s", answer)
	}
	w.do("POST /skep/volumes/pg/backup", `{"AcceptLoss":true}`, "")
	if b := w.record("pg").Backup; b.Gone != nil || b.Accepted == b.Asked {
		t.Errorf("got %+v", b)
	}
}

func TestVolumeVerify_IsForOperatorsAndItsCommandsForAdmins(t *testing.T) {
	w := withBackups(t)
	w.role = admin.Operator
	for _, key := range []string{"verify", "restore"} {
		w.do("POST /skep/volumes/pg/update", `{"Set":{"`+key+`":"id"}}`, "access denied")
	}
	w.do("POST /skep/volumes/pg/update", `{"Set":{"verify_every":"weekly"}}`, "such as 12h or 7d")
	w.do("POST /skep/volumes/pg/verify", `{}`, "no backup yet")
	w.backups = []object.Backup{{ID: "aa11", Series: w.record("pg").ID}, {ID: "bb22", Series: "other"}}
	w.do("POST /skep/volumes/pg/verify", `{"Snapshot":"bb"}`, "access denied")
	w.do("POST /skep/volumes/pg/verify", `{}`, "")
	if b := w.record("pg").Backup; b.VerifyAsked != 1 || b.VerifySnapshot != "aa11" {
		t.Fatalf("got %+v", b)
	}
}
