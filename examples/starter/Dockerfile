# Run "npm install" and "npm run build" first.
FROM node:lts-slim
WORKDIR /app
COPY package.json ./
COPY node_modules node_modules
COPY src src
COPY dist dist
ENV HOST=0.0.0.0
USER 1000
CMD ["node", "dist/server.mjs"]
