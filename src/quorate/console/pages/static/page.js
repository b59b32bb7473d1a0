"use strict";
// Follows the cluster: when it changes, the page is fetched again and merged into what is shown. While nobody answers, the bar `old` says so, and after the session `ended` does.
(() => {
  const events = document.body.dataset.follow;
  if (!events) return;
  let stream = null, isReading = false, isWanted = false;

  const merge = (fresh) => {
    document.title = fresh.title;
    const stays = (name, node) => !(name === "open" && node.localName === "details"); // what somebody has opened
    Idiomorph.morph(document.body, fresh.body, { ignoreActiveValue: true, callbacks: { beforeAttributeUpdated: stays } });
  };
  const read = () => {
    isWanted = isReading;
    if (isReading) return;
    isReading = true;
    const request = new XMLHttpRequest(); // it gives a tree, so no text is ever read as markup by the script
    request.open("GET", location.href);
    request.responseType = "document";
    request.setRequestHeader("Accept", "text/html"); // a refusal is then a page too
    request.timeout = 5000;
    request.onloadend = () => {
      const isBusy = request.status === 429; // too many requests: what is shown stays
      const hasEnded = request.status === 401; // a new login in another tab brings this one back
      const isPage = !isBusy && !hasEnded && request.status > 0 && request.status < 500 && request.response;
      if (isPage) merge(request.response);
      document.getElementById("old")?.toggleAttribute("hidden", Boolean(isPage) || isBusy || hasEnded);
      document.getElementById("ended")?.toggleAttribute("hidden", !hasEnded);
      document.getElementById("busy")?.toggleAttribute("hidden", !isBusy);
      isReading = false;
      if (isBusy) setTimeout(read, 2000);
      else if (isWanted) read();
    };
    request.send();
  };
  const follow = () => { // a hidden tab keeps no stream open: a browser has six for all its tabs
    stream?.close();
    stream = document.hidden ? null : new EventSource(events);
    stream?.addEventListener("changed", read);
    stream?.addEventListener("error", read);
  };
  document.addEventListener("visibilitychange", follow);
  setInterval(() => { // a machine without power says no good-bye; and the minutes that are left pass without an event
    if (stream?.readyState === EventSource.CLOSED) follow();
    if (!document.hidden) read();
  }, 10000);
  follow();
})();
