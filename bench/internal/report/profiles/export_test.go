package profiles

// The tests are in an external package, because their fixtures import this one.
var (
	ChangedFunctionsTable = changedFunctionsTable
	ConcludeProfiles      = concludeProfiles
	DiffCommand           = diffCommand
	FunctionsTable        = functionsTable
	LayerNames            = layerNames
	LayerStyle            = layerStyle
	LayersTable           = layersTable
	ProfileWarnings       = profileWarnings
)

const (
	MaxFrames      = maxFrames
	MaxProfileSize = maxProfileSize
)
