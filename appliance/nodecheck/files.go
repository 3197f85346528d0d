package nodecheck

import (
	"fmt"
	"strings"

	"skep/admin/api"
	"skep/admin/problems"
)

// Damaged reports the files that were moved away because they could not be read.
func Damaged(paths []string) (all []problems.Problem) {
	for _, path := range paths {
		all = append(all, problems.New(problems.FileDamaged, path).
			WithHint("ls -ld "+api.ShellWord(path)+"  # if you need its contents, restore them from a backup; then remove the file"))
	}
	return all
}

// Lost reports other losses of files at the node's start, which are described in whole sentences.
func Lost(sentences []string) (all []problems.Problem) {
	for _, what := range sentences {
		all = append(all, problems.New(problems.StateLost, "", strings.TrimSuffix(what, ".")).WithPart(what))
	}
	return all
}

// EarlierState reports the directories with Raft data that the node has set aside.
func EarlierState(dirs []string) (all []problems.Problem) {
	for _, dir := range dirs {
		all = append(all, problems.New(problems.RaftSetAside, dir).
			WithHint("ls -ld "+api.ShellWord(dir)+"  # it may be the only copy of a swarm's state: move it out of the data directory"))
	}
	return all
}

// Strays reports the directories among the volumes with files that are in no volume.
func Strays(dirs []string) (all []problems.Problem) {
	for _, dir := range dirs {
		all = append(all, problems.New(problems.StrayFiles, dir).
			WithHint(fmt.Sprintf("ls -A %s  # the files of a volume belong in %s: move them there and start the node again, or move them out of the data directory",
				api.ShellWord(dir), api.ShellWord(dir+"/_data"))))
	}
	return all
}
