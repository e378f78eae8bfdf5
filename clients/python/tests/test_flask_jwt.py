"""The README's advice for Flask-JWT-Extended, whose decorator refuses a token with an exception."""

import re

import flask
import flask_jwt_extended as jwt
import pytest
from kit import PACKAGE

import hapax.wsgi
from hapax.testing import MemoryStore


@pytest.mark.parametrize("refused", [{"fresh": False}, {"fresh": True, "additional_claims": {"revoked": True}}])
@pytest.mark.parametrize("follows_readme", [True, False])
def test_a_retry_with_a_fresh_token(refused, follows_readme):
    app, store, payments = flask.Flask(__name__), MemoryStore(), []
    app.config["JWT_SECRET_KEY"] = "s" * 32
    jwt.JWTManager(app).token_in_blocklist_loader(lambda header, claims: "revoked" in claims)

    @app.post("/payments")
    @jwt.jwt_required(fresh=True)
    def pay():
        payments.append(jwt.get_jwt_identity())
        return "paid", 201

    def account(environ):
        with app.app_context():
            return jwt.decode_token(environ["HTTP_AUTHORIZATION"].removeprefix("Bearer "))["sub"]

    def post(**options):
        with app.app_context():
            token = jwt.create_access_token("alice", **options)
        return app.test_client().post("/payments", headers={"Authorization": f"Bearer {token}", "Idempotency-Key": "7"})

    if follows_readme:
        readme = (PACKAGE / "README.md").read_text(encoding="utf-8")
        block = re.search(r"```python\n(from flask_jwt_extended.*?)```", readme, re.S)[1]
        exec(block, {"app": app, "client": store.client(), "account": account, "hapax": hapax})
    else:
        app.wsgi_app = hapax.wsgi.IdempotencyMiddleware(app.wsgi_app, store.client(), caller=account)

    assert post(**refused).status_code == 401
    store.advance(1)
    for retry in post(fresh=True), post(fresh=True):
        assert retry.status_code == (201 if follows_readme else 409)
        assert ("paid" if follows_readme else "outcome-unknown") in retry.text
    assert payments == (["alice"] if follows_readme else [])
