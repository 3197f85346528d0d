package volumes

import (
	"os"
	"path/filepath"
	"slices"
)

// Somebody may delete or unmount the data of a volume behind the node's back. Its metadata are then
// kept, because the data may return, but nothing may take the volume for an empty one.

func vanished(data string) bool {
	_, err := os.Lstat(data)
	return os.IsNotExist(err)
}

func (d *disk) vanished(n metadata) bool { return vanished(filepath.Join(d.placeOf(n), dataDir)) }

// Present is [Store.Held] without the directories whose data has vanished.
func (x *index) Present() []Held {
	return slices.DeleteFunc(x.Held(), func(h Held) bool { return vanished(h.Data) })
}

func lacksData(name string) error {
	return refuse("the directory of volume %s is missing on this node, and Skep will not replace it with an empty one; see 'skep volume ls'", name)
}
