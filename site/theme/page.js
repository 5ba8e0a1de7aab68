// The menu of a narrow screen, and the buttons that copy code and enlarge diagrams.
const menu = document.querySelector('.menu');
const sidebar = document.querySelector('.sidebar');

function revealCurrentPage() {
  const current = sidebar.querySelector('[aria-current]');
  if (current) sidebar.scrollTop = current.offsetTop - sidebar.clientHeight * 0.7;
}

revealCurrentPage();
menu.addEventListener('click', () => {
  menu.setAttribute('aria-expanded', document.body.classList.toggle('menu-open'));
  revealCurrentPage();
});

// A page that another computer serves over plain HTTP has no clipboard.
for (const block of navigator.clipboard ? document.querySelectorAll('.code') : []) {
  const button = block.appendChild(document.createElement('button'));
  button.textContent = 'Copy';
  button.addEventListener('click', async () => {
    await navigator.clipboard.writeText(block.querySelector('code').textContent);
    button.textContent = 'Copied';
    setTimeout(() => button.replaceChildren('Copy'), 1500);
  });
}

for (const figure of document.querySelectorAll('.diagram')) {
  if (figure.querySelector('svg').viewBox.baseVal.width <= figure.clientWidth) continue;
  const button = document.createElement('button');
  button.textContent = 'Enlarge';
  button.addEventListener('click', () => {
    button.textContent = figure.classList.toggle('enlarged') ? 'Fit' : 'Enlarge';
  });
  figure.prepend(button);
}
