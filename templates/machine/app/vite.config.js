/** Builds the page into dist/page/, and serves it with hot reloading during `npm run dev`. */
import react from '@vitejs/plugin-react'
import { defineConfig } from 'vite'

export default defineConfig({
  root: 'src/page',
  plugins: [react()],
  build: { outDir: '../../dist/page', emptyOutDir: true, chunkSizeWarningLimit: 1000 },
  clearScreen: false,
  // By default, Vite serves every file of the project, including the keys in .musig/.
  server: { fs: { allow: ['.', '../../node_modules'] } },
  // If musig-paxos is a link to a clone, it would otherwise bring a second React, and load file by file.
  resolve: { dedupe: ['react'] },
  optimizeDeps: { include: ['musig-paxos/app', 'musig-paxos/app/client', 'musig-paxos/app/react'] },
})
