// Marks the element that the URL's fragment names, alone or as its value "at", and expands the <details>
// elements that contain it.
const reveal = () => {
  const fragment = location.hash.slice(1), target = document.getElementById(new URLSearchParams(fragment).get("at") ?? fragment);
  document.querySelector(".target")?.classList.remove("target");
  if (!target) return;
  target.classList.add("target");
  for (let at = target; at; at = at.parentElement) if (at.tagName === "DETAILS") at.open = true;
  target.scrollIntoView({ block: "center" });
};
addEventListener("hashchange", reveal);
addEventListener("click", (e) => { if (e.target.closest("a[href^='#']")) setTimeout(reveal); }); // a repeated click fires no hashchange
reveal();
