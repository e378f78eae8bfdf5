// Package fiber2idem adapts the httpidem middleware to Fiber 2, by the rules of package fiberidem. The context is
// Ctx.UserContext.
package fiber2idem

import (
	"errors"
	"net/http"

	"github.com/gofiber/fiber/v2"

	"github.com/hapaxkv/hapax/httpidem/frameworks/internal/fastidem"
)

// Middleware adapts the result of httpidem.New. Use it in place of adaptor.HTTPMiddleware, which calls the handler
// only after the middleware has returned.
func Middleware(once func(http.Handler) http.Handler) fiber.Handler {
	return func(c *fiber.Ctx) error {
		return fastidem.Chain{
			RequestCtx: c.Context(), Next: c.Next, SetContext: c.SetUserContext, Unavailable: fiber.ErrServiceUnavailable,
			HandleError: func(err error) (ownAnswer bool) {
				if c.App().ErrorHandler(c, err) != nil {
					c.Status(http.StatusInternalServerError)
				}
				own, ok := errors.AsType[*fiber.Error](err)
				return ok && own.Code == c.Response().StatusCode()
			},
		}.Serve(c.UserContext(), once)
	}
}
