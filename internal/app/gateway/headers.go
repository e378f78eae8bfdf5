package gateway

import (
	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/gateway/reconcile"
)

// The headers that tell the service which operation it runs.
const (
	operationHeader = attempt.OperationHeader
	fenceHeader     = attempt.FenceHeader
	startedHeader   = reconcile.StartedHeader
	labelHeader     = reconcile.LabelHeader
	attemptHeader   = delivery.AttemptHeader
	receivedHeader  = delivery.ReceivedHeader
)

// outcomeHeader is how a service or its reconciler says what happened. Clients never see it.
const outcomeHeader = attempt.OutcomeHeader

// neverFromClients are ours, or make IIS and some PHP frameworks route by another path than the gateway.
var neverFromClients = []string{operationHeader, fenceHeader, startedHeader, labelHeader, attemptHeader, receivedHeader, outcomeHeader, delivery.SealedHeader, "X-Original-Url", "X-Rewrite-Url"}
