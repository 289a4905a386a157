// An OpenID Connect provider on a free loopback port. Its arguments are the console's redirect URI and secret, and where it gives
// the groups. It prints its own URL. Its development pages accept any password.
import {createServer} from 'node:http'
import Provider from 'oidc-provider'

const [redirect, secret, groupsIn] = process.argv.slice(2)
const groups = {ada: ['payments'], anna: ['payments', 'platform'], grace: ['payments', 'leads', 'platform']}

const server = createServer().listen(0, '127.0.0.1', () => {
  const issuer = `http://127.0.0.1:${server.address().port}`
  const provider = new Provider(issuer, {
    clients: [
      {client_id: 'cmq-console', client_secret: secret, redirect_uris: [redirect]},
      {
        client_id: 'cmq-login', application_type: 'native', token_endpoint_auth_method: 'none', redirect_uris: ['http://127.0.0.1/callback'],
        grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
      },
    ],
    features: {deviceFlow: {enabled: true}},
    pkce: {required: () => true},
    claims: {email: ['email'], groups: ['groups']},
    conformIdTokenClaims: false, // puts the claims of the scopes into the ID token, as the providers of companies do
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: use => ({sub, email: `${sub}@example.com`, groups: use === groupsIn ? groups[sub] : undefined}),
    }),
  })
  server.on('request', provider.callback())
  console.log(issuer)
})
