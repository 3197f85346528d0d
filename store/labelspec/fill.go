package labelspec

// A deploy copies a folder of the project into a new volume before any task may mount that volume. This copy is
// called a fill. The client reports each step to the API, which records it in the volume's label [Fill].
const (
	// FillDeclared means that the volume was just created. It gets no node yet, because the deploy may still add
	// services that need it on the same node as other volumes.
	FillDeclared = "declared"
	// FillPlaced means that the volume may now get a node, which is chosen as for its tasks.
	FillPlaced = "placed"
	// FillCopying means that the copy has begun, so the volume may have only some of its files.
	FillCopying = "copying"
	// FillDone ends the fill. It is never stored: the API removes the label instead.
	FillDone = "done"
)
