"""The routes of the console's pages, and their request handlers."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import BaseRoute, Route

from quorate import __version__
from quorate.host.clock import wall

from ..cluster import Cluster, Refused, Visitor
from ..values import Done, Proof, Status, Text
from ..web.elements import Element, element, html
from ..web.guard import FORM_TOKEN, form_of, form_token
from ..web.page import language_of
from ..web.page import refusal as plain_refusal
from . import files, language, paths
from .acts import COMMIT, DROP, ask, change, page_of, read_act
from .document import PageView, document, refusal
from .incident import incident
from .language import Words
from .marks import picture
from .node import node
from .overview import overview
from .proof import of_change, proof
from .resource import resource

# After an action the browser is redirected, so that reloading the page does not repeat it. The action's result is kept
# here until the target page displays it.


KEPT_MAX = 256


class Receipts:
    """The results of the most recent actions."""

    def __init__(self) -> None:
        self._kept: dict[str, tuple[Visitor, Done]] = {}

    def keep(self, who: Visitor, done: Done) -> str:
        """Store a result and return its id. Only the same user can retrieve it."""
        self._kept.pop(done.request, None)
        self._kept[done.request] = who, done
        while len(self._kept) > KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        return done.request

    def find(self, who: Visitor, name: str) -> Done | None:
        asked, done = self._kept.get(name, (None, None))
        return done if asked == who else None


Handler = Callable[[Request, Visitor], Awaitable[Response]]
LOOK_AGAIN = (400, 409, 412)  # Nothing was done, and the user can decide again.


def routes(cluster: Cluster) -> list[BaseRoute]:
    files.load()
    language.load()
    pages = _Pages(cluster)
    return [
        Route("/", pages.guarded(pages.overview)),
        Route("/resources/{name:path}", pages.guarded(pages.resource)),
        Route("/nodes/{name:path}", pages.guarded(pages.node)),
        Route("/incidents/{name:path}", pages.guarded(pages.incident)),
        Route("/changes/{name:path}", pages.guarded(pages.change), methods=["GET"]),
        Route("/changes/{name:path}", pages.guarded(pages.decide), methods=["POST"]),
        Route("/proof", pages.guarded(pages.proof), methods=["GET"]),
        Route("/proof", pages.guarded(pages.prove), methods=["POST"]),
        Route("/act/{act}", pages.guarded(pages.ask), methods=["GET"]),
        Route("/act/{act}", pages.guarded(pages.do), methods=["POST"]),
        Route("/static/{name}", files.static),
    ]


class _Pages:
    """The request handlers of the pages."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._receipts = Receipts()
        # The last user and status, for the page that reports that the manager is down.
        self._last: tuple[str, Status] | None = None

    def guarded(self, handler: Handler) -> Callable[[Request], Awaitable[Response]]:
        """Wrap a handler so that a refusal is rendered as a regular page, provided that some cluster status is
        available.
        """

        async def answer(request: Request) -> Response:
            who: Visitor = request.state.visitor
            try:
                return await handler(request, who)
            except Refused as refused:
                return await self._refused(request, who, refused)

        return answer

    async def _refused(self, request: Request, who: Visitor, refused: Refused) -> Response:
        try:
            view = await self._view(request, who)
        except Refused:
            if self._last is None or self._last[0] != who.user:
                return plain_refusal(request, refused)
            view = _view_of(request, who, self._last[1])
        return _page(refusal(view, refused), refused.status)

    async def _view(self, request: Request, who: Visitor) -> PageView:
        if who.incident:
            status = await self._of_incident(who)
        else:
            status = await self._cluster.status(who)
            self._last = who.user, status
        return _view_of(request, who, status, self._receipts.find(who, request.query_params.get("done", "")))

    async def _of_incident(self, who: Visitor) -> Status:
        """Return the minimal status that a client with an alert link may see. The incident may be gone, because an
        answer can end it.
        """
        try:
            questions = (await self._cluster.incident(who, who.incident)).questions
        except Refused as refused:
            if refused.status != 404:
                raise
            questions = ()
        return Status(
            cluster="",
            node="",
            version=__version__,
            at=wall(),
            etag="",
            verdict=Text(text=""),
            is_quorate=False,
            votes=0,
            expected_votes=0,
            questions=questions,
        )

    async def overview(self, request: Request, who: Visitor) -> Response:
        if who.incident:
            return RedirectResponse(paths.incident(who.incident), 303)
        return _page(overview(await self._view(request, who)))

    async def resource(self, request: Request, who: Visitor) -> Response:
        view, name = await self._view(request, who), request.path_params["name"]
        return _page(resource(view, name, await self._cluster.why(who, name)))

    async def node(self, request: Request, who: Visitor) -> Response:
        return _page(node(await self._view(request, who), request.path_params["name"]))

    async def incident(self, request: Request, who: Visitor) -> Response:
        view = await self._view(request, who)
        try:
            return _page(incident(view, await self._cluster.incident(who, request.path_params["name"])))
        except Refused as refused:
            if refused.status != 404 or view.done is None:
                raise
            return _page(
                document(view, view.words("pages.incident"), element("p", view.words("pages.forgotten")), follows=False)
            )

    async def ask(self, request: Request, who: Visitor) -> Response:
        act = read_act(request.path_params["act"], request.query_params)
        view = await self._view(request, who)
        return _page(ask(view, act, await self._cluster.effects(who, act)))

    async def do(self, request: Request, who: Visitor) -> Response:
        fields = await form_of(request)
        act = read_act(request.path_params["act"], fields)
        try:
            done = await self._cluster.do(who, act, etag=_etag(fields), request=fields.get("request", ""))
        except Refused as refused:
            if refused.status not in LOOK_AGAIN:
                raise
            view = await self._view(request, who)
            return _page(ask(view, act, await self._cluster.effects(who, act), refused), refused.status)
        return self._sent_on(who, done, paths.incident(who.incident) if who.incident else page_of(act))

    async def change(self, request: Request, who: Visitor) -> Response:
        view, name = await self._view(request, who), request.path_params["name"]
        found = await self._cluster.change(who, name)
        return _page(change(view, found, proof=None if found.is_stale else await self._proof_of_change(view, name)))

    async def decide(self, request: Request, who: Visitor) -> Response:
        name, fields = request.path_params["name"], await form_of(request)
        if fields.get("do") == DROP:
            await self._cluster.drop(who, name)
            return RedirectResponse("/", 303)
        if fields.get("do") != COMMIT:
            raise Refused(
                400, "bad-form", "This form says neither that the change is to be made nor that it is to be dropped."
            )
        try:
            done = await self._cluster.commit(who, name, etag=_etag(fields))
        except Refused as refused:
            if refused.status not in LOOK_AGAIN:
                raise
            view = await self._view(request, who)
            return _page(change(view, await self._cluster.change(who, name), refused), refused.status)
        return self._sent_on(who, done, "/")

    async def proof(self, request: Request, who: Visitor) -> Response:
        name = request.query_params.get("change", "")
        if name:
            await self._cluster.change(who, name)  # Checks that the change exists and that the user may see it.
        return _page(proof(await self._view(request, who), name, await self._proof(who, name)))

    async def prove(self, request: Request, who: Visitor) -> Response:
        name = (await form_of(request)).get("change", "")
        await self._cluster.prove(who, name)
        return RedirectResponse(paths.proof(name), 303)

    async def _proof(self, who: Visitor, change: str) -> Proof | None:
        return next((each for each in await self._cluster.proofs(who) if each.change == change), None)

    async def _proof_of_change(self, view: PageView, name: str) -> Element | None:
        """Return the paragraph about the proof of a staged change, or None if the user may not see the whole cluster."""
        try:
            return of_change(view, name, await self._proof(view.who, name))
        except Refused as refused:
            if refused.status != 403:
                raise
            return None

    def _sent_on(self, who: Visitor, done: Done, to: str) -> Response:
        return RedirectResponse(f"{to}?{urlencode({'done': self._receipts.keep(who, done)})}", 303)


def _etag(fields: dict[str, str]) -> str:
    """Return the ETag of the effects that the form displayed. It is required: without it the action would run whatever
    its effects are now.
    """
    if not fields.get("etag"):
        raise Refused(400, "bad-form", "This form does not say which effects were seen.")
    return fields["etag"]


def _view_of(request: Request, who: Visitor, status: Status, done: Done | None = None) -> PageView:
    words = Words(language_of(request.headers.get("accept-language", "")), status.at)
    return PageView(who, words, status, {FORM_TOKEN: form_token(request)}, _receipt(words, done) if done else None)


def _receipt(words: Words, done: Done) -> Element:
    return element("p", picture("ok"), element("span", words.text(done.text)), class_="note ok", role="status")


def _page(root: Element, status: int = 200) -> Response:
    return Response(html(root), status, {"Vary": "Accept-Language"}, "text/html")
