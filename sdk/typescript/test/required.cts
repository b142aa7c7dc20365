// A CommonJS module that draws a number while it loads.

Math.random();
