package api

import (
	"cmp"

	"skep/store/object"
)

// A backup of a volume can succeed and still lack the data that matters, for example if the service writes to a path
// outside the volume. Such a backup has a "gap". The command line and "skep status" share these texts about it.

// Gap says why a backup probably lacks the service's data, and what to do about it. Both are empty if
// there is no such reason. b may be nil.
func (b *VolumeBackup) Gap() (why, remedy string) {
	switch {
	case b == nil:
		return "", ""
	case b.Omits != "" || b.Flaw == object.FlawPartial:
		path := cmp.Or(b.Omits, "a path that 'skep volume backups' shows")
		return "the service has data outside the volume, in " + path,
			"copy that data out of the container first, because it may be deleted with the container; then mount a volume that is backed up at that directory"
	case b.Flaw == object.FlawEmpty:
		return "it is empty", "check that the volume is mounted where the service writes its data"
	case b.Flaw == object.FlawTiny:
		return "the dump is very small compared with the volume's files", "check that the dump command names the application's database"
	}
	return "", ""
}

// HasGap reports whether [VolumeBackup.Gap] has a reason.
func (b *VolumeBackup) HasGap() bool {
	why, _ := b.Gap()
	return why != ""
}

// AcceptGap says how a user accepts a gap in the backups of a volume.
func AcceptGap(volume string) string {
	return "if nothing is missing, run 'skep volume backup --accept " + volume + "', which also applies to later backups"
}
