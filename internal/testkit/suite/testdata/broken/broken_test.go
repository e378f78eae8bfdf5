package broken

var _ = nowhere
