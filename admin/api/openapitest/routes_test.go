package openapitest

import (
	"maps"

	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"

	"skep/pki/backup"
)

// Details that several routes share.
const (
	onImage   = "The status is 501 unless the node runs the OS image."
	lateError = "An error after the response has started is in its body, with status 200."
)

// Parameters that several routes share.
var (
	node         = text("node", "The name or ID of a node, to which a manager forwards the request.")
	home         = text("node", "The name or ID of a node. The default is the home node of a swarm volume, or else this node.")
	volume       = required(text("volume", "The volume's name."))
	filePath     = text("path", "A path in the volume.")
	image        = required(text("image", "The image's name."))
	login        = header(registry.AuthHeader, "The login to the image's registry, as in Docker's API.")
	download     = text("url", "Download the file from here instead of reading the body.")
	feed         = text("feed", "A name that connects a copy with its input.")
	passphrase   = header(backup.KeyHeader, "The passphrase or the unlock key, in base64.")
	targetSecret = text("secret", "The secret that the target's file replaces. The default is the one that got the backup.")

	restoreOptions = params{
		boolean("dryRun", "Only verify the backup, and show what it has."),
		text("listenAddr", "As for swarm init."),
		text("advertiseAddr", "As for swarm init."),
		text("dataPathAddr", "As for swarm init."),
	}
	fromTarget = params{
		required(header(backup.KeyHeader, "The file that describes the target, in base64.")),
		text("snapshot", "The backup's ID. The default is the newest."),
		boolean("progress", "Report the progress of images. Without this, the summary is the only value of the response."),
	}
)

// Bodies that several routes share.
var (
	plainText  = body{contentType: "text/plain"}
	binary     = body{contentType: "application/octet-stream"}
	tarArchive = body{contentType: "application/x-tar"}
	progress   = streamOf[struct {
		jsonstream.Message
		ErrorText string `json:"error,omitempty"`
	}](jsonType)
)

// routes describes every route below /skep/. It is apart from the handlers to stay out of the binary.
func routes() map[string]route {
	all := serviceRoutes()
	maps.Copy(all, dataRoutes())
	maps.Copy(all, nodeRoutes())
	maps.Copy(all, swarmRoutes())
	return all
}
