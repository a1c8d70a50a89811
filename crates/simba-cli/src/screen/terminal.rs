//! The terminal while the screen has it. It gets back what it had before, however this process ends, unless
//! it is killed.

use std::{
    future::poll_fn,
    io::{self, IsTerminal, Write},
    panic::{set_hook, take_hook},
    pin::Pin,
    process::exit,
};

use crossterm::{
    cursor::{Hide, MoveTo, Show},
    event::{Event, EventStream, KeyCode, KeyEvent, KeyEventKind, KeyModifiers},
    execute, queue,
    style::{Attribute, Color, ContentStyle, PrintStyledContent, Stylize},
    terminal::{
        BeginSynchronizedUpdate, DisableLineWrap, EnableLineWrap, EndSynchronizedUpdate,
        EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode, size,
    },
};
use futures_core::Stream;
use rustix::process::{Signal, kill_current_process_group};

use super::{
    Line, Move,
    text::{Piece, TextStyle},
};
use crate::output::log;

/// The exit code of a program that panics.
const PANICKED: i32 = 101;

/// The size where a terminal does not know its own.
const USUAL: (u16, u16) = (80, 24);

/// A command from the keyboard, or a resize of the terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Quit,
    /// To stop this process as a job of the shell, and to continue it later.
    Suspend,
    Go(Move),
    /// The terminal has another size.
    Resized,
}

/// The terminal, with its keyboard.
#[derive(Debug)]
pub(crate) struct Terminal {
    keys: EventStream,
}

impl Terminal {
    /// Whether standard output can show a screen.
    pub(crate) fn is_there() -> bool {
        io::stdout().is_terminal()
            && std::env::var_os("TERM").is_some_and(|term| !term.is_empty() && term != "dumb")
    }

    /// Takes the terminal.
    pub(crate) fn take() -> io::Result<Self> {
        let usual = take_hook();
        set_hook(Box::new(move |panic| {
            // Else the message would vanish with the screen.
            give_back();
            usual(panic);
            log::flush();
            exit(PANICKED);
        }));
        enter()?;
        Ok(Self { keys: EventStream::new() })
    }

    pub(crate) fn size() -> (usize, usize) {
        let (columns, rows) =
            size().ok().filter(|(columns, rows)| *columns > 0 && *rows > 0).unwrap_or(USUAL);
        (columns.into(), rows.into())
    }

    /// Draws all lines. They cover whatever another program has written there.
    pub(crate) fn draw(&self, lines: &[Line]) -> io::Result<()> {
        let mut all = Vec::new();
        queue!(all, BeginSynchronizedUpdate)?;
        for (row, line) in (0..).zip(lines) {
            queue!(all, MoveTo(0, row))?;
            for piece in line {
                queue!(all, PrintStyledContent(style(piece).apply(piece.text())))?;
            }
        }
        queue!(all, EndSynchronizedUpdate)?;
        let mut out = io::stdout().lock();
        out.write_all(&all)?;
        out.flush()
    }

    /// Waits for the user. No key is lost if the future is dropped.
    pub(crate) async fn input(&mut self) -> io::Result<Input> {
        loop {
            let event = poll_fn(|cx| Pin::new(&mut self.keys).poll_next(cx)).await;
            match event.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into()))? {
                Event::Resize(..) => return Ok(Input::Resized),
                Event::Key(key) => {
                    if let Some(input) = meaning(key) {
                        return Ok(input);
                    }
                }
                _ => {}
            }
        }
    }

    /// Stops this process as a job of the shell. Returns when it continues.
    pub(crate) fn suspend(&self) -> io::Result<()> {
        give_back();
        kill_current_process_group(Signal::TSTP)?;
        enter()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        give_back();
    }
}

fn enter() -> io::Result<()> {
    enable_raw_mode()?;
    if io::stderr().is_terminal() {
        log::hold();
    }
    execute!(io::stdout(), EnterAlternateScreen, Hide, DisableLineWrap).inspect_err(|_| give_back())
}

fn give_back() {
    // The terminal may have gone.
    execute!(io::stdout(), EnableLineWrap, Show, LeaveAlternateScreen).ok();
    disable_raw_mode().ok();
    log::resume();
}

fn meaning(key: KeyEvent) -> Option<Input> {
    if key.kind == KeyEventKind::Release {
        return None;
    }

    if key.modifiers.contains(KeyModifiers::CONTROL) {
        return match key.code {
            KeyCode::Char('c' | 'd') => Some(Input::Quit),
            KeyCode::Char('z') => Some(Input::Suspend),
            _ => None,
        };
    }

    let to = match key.code {
        KeyCode::Char('q') | KeyCode::Esc => return Some(Input::Quit),
        KeyCode::Up | KeyCode::Char('k') => Move::Up,
        KeyCode::Down | KeyCode::Char('j') => Move::Down,
        KeyCode::PageUp => Move::PageUp,
        KeyCode::PageDown | KeyCode::Char(' ') => Move::PageDown,
        KeyCode::Home | KeyCode::Char('g') => Move::First,
        KeyCode::End | KeyCode::Char('G') => Move::Last,
        KeyCode::Tab | KeyCode::Right => Move::NextPart,
        KeyCode::BackTab | KeyCode::Left => Move::PreviousPart,
        _ => return None,
    };
    Some(Input::Go(to))
}

/// Colours that the terminal's own theme sets, so that they suit a light and a dark one. The library leaves
/// them out if `NO_COLOR` is set.
fn style(piece: &Piece) -> ContentStyle {
    const NODES: [Color; 6] = [
        Color::DarkCyan,
        Color::DarkYellow,
        Color::DarkGreen,
        Color::DarkMagenta,
        Color::DarkBlue,
        Color::DarkRed,
    ];

    let style = ContentStyle::new();
    match piece.look {
        TextStyle::Plain => style,
        TextStyle::Strong => style.attribute(Attribute::Bold),
        TextStyle::Faint => style.attribute(Attribute::Dim),
        TextStyle::Good => style.with(Color::DarkGreen),
        TextStyle::Warning => style.with(Color::DarkYellow),
        TextStyle::Bad => style.with(Color::DarkRed).attribute(Attribute::Bold),
        TextStyle::Node(place) => style.with(NODES[place % NODES.len()]).attribute(Attribute::Bold),
        TextStyle::Chosen => style.attribute(Attribute::Bold).attribute(Attribute::Reverse),
    }
}
