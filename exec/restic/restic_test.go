package restic

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/exec/restic/restictest"
	"skep/store/backupspec"
	"skep/store/needs"
)

// roundTrip backs up twice, prunes, and lets restic judge the repository as it sees it.
func roundTrip(t *testing.T, f fixture, seen backupspec.Target) {
	t.Helper()
	dir := everyKind(t)
	f.backup(t, dirWith(t, noise(2, 1000)))
	first := f.backup(t, dir)
	second := f.backup(t, dir)
	if second.Added != 0 || second.Files != 11 || second.Size != first.Size || first.Added > 11<<20 {
		t.Errorf("got %+v and then %+v", first, second)
	}
	must(t, f.CheckPack(t.Context()), f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, second.ID))
	if all, err := f.Snapshots(t.Context()); err != nil || len(all) != 1 || all[0].ID != second.ID {
		t.Errorf("got %+v, %v", all, err)
	}
	sameTree(t, f.restore(t, second.ID[:8]), dir)

	judge := fixture{target: seen}
	if out := judge.restic(t, "check", "--read-data", "--check-unused"); strings.Contains(out, "not referenced") {
		t.Error(out)
	}
	out := t.TempDir()
	judge.restic(t, "restore", "latest", "--target", out)
	sameTree(t, out+"/data", dir)
}

func TestFolder_ResticChecksAndRestoresOurBackups(t *testing.T) {
	t.Parallel()
	f := inFolder(t)
	roundTrip(t, f, f.target)
}

func TestSFTP_ResticChecksAndRestoresOurBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/new"
	f := open(t, restictest.SFTP(t, dir))
	roundTrip(t, f, restictest.Parse(t, restictest.Folder(dir)))

	other := restictest.Parse(t, restictest.SFTP(t, dir))
	wrong := f.target
	wrong.HostKeys = other.HostKeys
	_, err := Open(t.Context(), wrong, repoName)
	wantError(t, err, "is not in SKEP_SSH_HOST_KEY")
	wrong = f.target
	wrong.SSHKey = other.SSHKey
	_, err = Open(t.Context(), wrong, repoName)
	wantError(t, err, "unable to authenticate")
}

func TestS3_ResticChecksAndRestoresOurBackups(t *testing.T) {
	t.Parallel()
	f := open(t, restictest.S3(t))
	roundTrip(t, f, f.target)

	for i := range 1010 { // more than a page
		must(t, f.store.Save(t.Context(), fmt.Sprint("many/", i), []byte("x")))
	}
	if files, err := f.store.List(t.Context(), "many"); err != nil || len(files) != 1010 {
		t.Errorf("listed %d files, %v", len(files), err)
	}
	wrong := f.target
	wrong.SecretKey = "another"
	_, err := Open(t.Context(), wrong, repoName)
	wantError(t, err, "check the access key")
	wrong = f.target
	wrong.Bucket = "another"
	_, err = OpenOrInit(t.Context(), wrong, repoName)
	wantError(t, err, "the bucket another does not exist")
}

func TestRestore_ReadsWhatResticHasMade(t *testing.T) {
	for _, version := range []string{"1", "2"} {
		t.Run("version "+version, func(t *testing.T) {
			t.Parallel()
			dir := everyKind(t)
			text := restictest.Folder(t.TempDir())
			fixture{target: restictest.Parse(t, text)}.restic(t, "init", "--repository-version", version)
			f := open(t, text)
			f.restic(t, "backup", dir)
			sameTree(t, f.restore(t, ""), dir)

			stdin := restictest.Command(t, f.target, repoName, "backup", "--stdin")
			stdin.Stdin = strings.NewReader("rows")
			restictest.Run(t, stdin)
			ours := f.backup(t, dir)
			must(t, f.Forget(t.Context(), backupspec.Keep{Last: 1}, nil, f.backup(t, dir).ID))
			all, err := f.Snapshots(t.Context())
			if err != nil || len(all) != 3 || all[0].Size != ours.Size || all[0].Files != ours.Files || all[0].Dump || !all[1].Dump || all[1].Size != 4 {
				t.Errorf("got %+v, %v", all, err)
			}
			f.check(t)
		})
	}
}

func TestRestore_KeepsWhatResticDoesNot(t *testing.T) {
	t.Parallel()
	dir := everyKind(t)
	must(t,
		os.Symlink("\xfe", dir+"raw"),
		unix.Mknod(dir+"socket", unix.S_IFSOCK|0o600, 0),
		unix.Setxattr(dir+"hard", "user.\xfd", nil, 0),
		os.Link(dir+"fifo", dir+"a/b/fifo"),
	)
	f := inFolder(t)
	out := f.restore(t, f.backup(t, dir).ID)
	sameTree(t, out, dir)
	var st unix.Stat_t
	if must(t, unix.Stat(out+"/sparse", &st)); st.Blocks > 64 {
		t.Errorf("the sparse file has %d blocks", st.Blocks)
	}
	f.check(t)
}

func TestBackup_StreamsTheTreeOfALargeDirectory(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, []byte("x"))
	for i := range 7000 { // With their escapes, these names make a tree of 10 MB.
		must(t, os.Link(dir+"/file", filepath.Join(dir, fmt.Sprint(strings.Repeat("\x01", 250), i))))
	}
	f := inFolder(t)
	f.backup(t, dir)
	again := f.backup(t, dir)
	if names, err := os.ReadDir(f.restore(t, again.ID)); err != nil || len(names) != 7001 || again.Added != 0 {
		t.Errorf("got %d names from %+v, %v", len(names), again, err)
	}
	f.check(t)
}

func TestBackup_ReadsOnlyChangedFiles(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, []byte("old"))
	f := inFolder(t)
	f.backup(t, dir)
	watch, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must(t, err)
	defer unix.Close(watch)
	_, err = unix.InotifyAddWatch(watch, dir+"/file", unix.IN_OPEN)
	must(t, err)
	f.backup(t, dir)
	if n, _ := unix.Read(watch, make([]byte, 1024)); n > 0 {
		t.Error("the unchanged file was opened")
	}
	var old, now unix.Stat_t
	must(t, unix.Stat(dir+"/file", &old), os.WriteFile(dir+"/file", []byte("new"), 0o600))
	for now = old; now.Ctim == old.Ctim; { // The clock of a file system moves in ticks.
		must(t, unix.UtimesNano(dir+"/file", []unix.Timespec{old.Atim, old.Mtim}), unix.Stat(dir+"/file", &now))
	}
	sameTree(t, f.restore(t, f.backup(t, dir).ID), dir)
}

func TestBackupStream_ComesBackAndSharesChunks(t *testing.T) {
	needs.Root(t) // a restored dump belongs to root
	t.Parallel()
	f := inFolder(t)
	data := noise(3, 24<<20)
	_, err := f.BackupStream(t.Context(), "dump", bytes.NewReader(data), Options{})
	must(t, err)
	data = append([]byte("shifted"), data...)
	s, err := f.BackupStream(t.Context(), "dump", bytes.NewReader(data), Options{})
	if err != nil || !s.Dump || s.Size != int64(len(data)) || s.Added > 20<<20 {
		t.Errorf("got %+v, %v", s, err)
	}
	var got bytes.Buffer
	must(t, f.ReadStream(t.Context(), "", &got))
	restored, err := os.ReadFile(f.restore(t, s.ID) + "/dump")
	if err != nil || !bytes.Equal(got.Bytes(), data) || !bytes.Equal(restored, data) || f.restic(t, "dump", "--no-cache", s.ID, "dump") != string(data) {
		t.Errorf("the dump differs: %v", err)
	}
}
